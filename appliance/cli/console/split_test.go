package console

import (
	"strings"
	"testing"
)

func TestSplitKeepsQuotedBlanks(t *testing.T) {
	for _, c := range []struct {
		line string
		want []string
	}{
		{"", nil},
		{"  a  b\t", []string{"a", "b"}},
		{`a "b c" 'd "e'`, []string{"a", "b c", `d "e`}},
		{`--reason=""`, []string{"--reason="}},
		{`""`, []string{""}},
	} {
		got, err := split(c.line)
		if err != nil || strings.Join(got, "|") != strings.Join(c.want, "|") || len(got) != len(c.want) {
			t.Errorf("split(%q) = %q, %v; want %q", c.line, got, err, c.want)
		}
	}
	if _, err := split(`move "main1`); err == nil {
		t.Error("split accepts a quote that is not closed")
	}
}
