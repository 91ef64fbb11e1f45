package qemu

import (
	"maps"
	"slices"
	"testing"

	"bumpless/appliance/vm"
)

func TestIsolatedCPUsAreSpreadEvenly(t *testing.T) {
	used := map[int]int{2: 1}
	var got []int
	for range 5 {
		c := leastUsed([]int{2, 3, 4}, used)
		got, used[c] = append(got, c), used[c]+1
	}
	if want := []int{3, 4, 2, 3, 4}; !slices.Equal(got, want) {
		t.Errorf("leastUsed() again and again = %v; want %v", got, want)
	}
	if used, err := (&Runner{Store: vm.Store{RunDir: "/none"}}).pinned(); err != nil || len(used) != 0 {
		t.Errorf("pinned() without guests = %v, %v; want none", used, err)
	}
	for text, want := range map[string][]int{"2-4,7\n": {2, 3, 4, 7}, "\n": nil, "nohz,domain,3": {3}, "5-2": nil} {
		if got := slices.Sorted(maps.Keys(parseCPUs(text))); !slices.Equal(got, want) {
			t.Errorf("parseCPUs(%q) = %v; want %v", text, got, want)
		}
	}
}
