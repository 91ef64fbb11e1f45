package instances

import (
	"strings"
	"testing"

	"bumpless/appliance/config"
	"bumpless/appliance/vm"
)

func TestDifferingCPUsNamesBlockedMoves(t *testing.T) {
	specs := map[string]vm.Spec{"any": {Guest: config.Guest{Name: "any", CPU: "max"}},
		"same": {Guest: config.Guest{Name: "same", CPU: "Penryn"}}}
	server := func(flags ...string) vm.CPUs {
		return vm.CPUs{
			Flags:  map[string][]string{"max": flags, "Penryn": {"sse2"}},
			Models: map[string]int{"Penryn": 1},
		}
	}
	servers := map[string]vm.CPUs{
		"host-a": server("avx", "sse2"),
		"host-b": server("sse2"),
		"host-c": server("avx", "sse2"),
	}
	differ := differingCPUs(specs, servers)
	want := "guest any with cpu max cannot move from host-a to host-b (avx), nor from host-c to host-b (avx), " +
		"since it would lose CPU flags: set guests[].cpu to Penryn"
	if len(differ) != 1 || !strings.HasPrefix(differ["any"], want) {
		t.Errorf("differingCPUs() = %q; want %q and nothing of the other guest", differ, want)
	}
	servers["host-b"] = servers["host-a"]
	if differ := differingCPUs(specs, servers); len(differ) != 0 {
		t.Errorf("differingCPUs() of equal servers = %q; want none", differ)
	}
}

func TestLongFlagListIsTruncated(t *testing.T) {
	if got, want := flagList(strings.Fields("a b c d e f g h i j")), "a, b, c, d, e, f, g, h and 2 more"; got != want {
		t.Errorf("flagList() = %q; want %q", got, want)
	}
}
