package vm

import (
	"bumpless/appliance/config"
	"slices"
	"strings"
	"testing"
)

func TestLostCPUFlags(t *testing.T) {
	source := CPUs{
		Started: map[string]string{"main1": "max"},
		Flags:   map[string][]string{"max": {"aes", "avx", "sse2"}},
	}
	for _, c := range []struct {
		what string
		here CPUs
		want string // the lost flags, or the error
	}{
		{"the same CPU", CPUs{Flags: source.Flags}, ""},
		{"a CPU without AVX", CPUs{Flags: map[string][]string{"max": {"aes", "sse2", "sse3"}}}, "avx"},
		{"QEMU that does not answer", CPUs{Problem: "no answer"}, "no answer"},
		{"a model that is not known", CPUs{Flags: map[string][]string{}}, `(cpu "max")`},
	} {
		lost, err := c.here.Lost(Spec{Guest: config.Guest{Name: "main1", CPU: "max"}}, source)
		got := strings.Join(lost, " ")
		if err != nil {
			got = err.Error()
		}
		if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: Lost() = %v, %v; want %q", c.what, lost, err, c.want)
		}
	}
	// The guest's CPU model has been changed in the configuration since the guest started.
	here := CPUs{Flags: map[string][]string{"max": {"aes", "avx", "sse2"}, "Penryn": {"sse2"}}}
	if lost, err := here.Lost(Spec{Guest: config.Guest{Name: "main1", CPU: "Penryn"}}, source); err != nil ||
		!slices.Equal(lost, []string{"aes", "avx"}) {
		t.Errorf("Lost() after a change of the configured model = %v, %v; want aes and avx", lost, err)
	}
}

func TestCommonModelHasMostFlags(t *testing.T) {
	a := CPUs{Models: map[string]int{"Penryn": 50, "Skylake": 90, "Westmere": 58, "Westmere-v1": 58}}
	b := CPUs{Models: map[string]int{"Penryn": 50, "Westmere": 58, "Westmere-v1": 58, "EPYC": 91}}
	if m := CommonModel([]CPUs{a, b}); m != "Westmere" {
		t.Errorf("CommonModel() = %q; want Westmere", m)
	}
	if m := CommonModel([]CPUs{a, {}}); m != "" {
		t.Errorf("CommonModel() with a host that has none = %q; want none", m)
	}
}
