package doctor

import (
	"slices"
	"strings"
	"testing"
)

func TestParsePool(t *testing.T) {
	for text, want := range map[string][]int{
		"Name               CPU list\nPool-0             0,1,3\n":                     {0, 1, 3},
		"Name               CPU list\nPool-0             0,1\nother              2\n": {0, 1},
		"Name               CPU list\n":                                               nil,
		"Name               CPU list\nPool-0             \n":                          nil,
		"": nil,
	} {
		if got, err := parsePool(text); !slices.Equal(got, want) || (err == nil) != (want != nil) {
			t.Errorf("parsePool(%q) = %v, %v; want %v", text, got, err, want)
		}
	}
}

func TestEvaluateXenCPUs(t *testing.T) {
	for _, c := range []struct {
		guests []int
		want   Severity
		what   string
	}{
		{nil, OK, "share all 2 CPUs"},
		{[]int{1}, OK, "CPUs [1]"},
		{[]int{1, 90}, Critical, "guest_cpus names CPUs [90]"},
	} {
		if f := evaluateXenCPUs(c.guests, []int{0, 1}); f.Severity != c.want || !strings.Contains(f.Summary, c.what) {
			t.Errorf("guest_cpus %v: %+v; want %s, %q", c.guests, f, c.want, c.what)
		}
	}
}

func FuzzParsePool(f *testing.F) {
	f.Add("Name               CPU list\nPool-0             0,1\n")
	f.Fuzz(func(t *testing.T, text string) {
		if list, err := parsePool(text); err == nil && len(list) == 0 {
			t.Errorf("parsePool(%q) finds no CPU, and no error", text)
		}
	})
}
