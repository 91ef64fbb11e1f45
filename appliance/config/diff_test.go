package config

import "testing"

func TestDiffReportsEveryChangeOfAnOptionalField(t *testing.T) {
	values := []*bool{nil, new(false), new(true)}
	site := func(replicate *bool) Site {
		return Site{Guests: []Guest{{Name: "g", Disks: []Disk{{Replicate: replicate}}}}}
	}
	for i, from := range values {
		for j, to := range values {
			if got := Diff(site(from), site(to)); (len(got) > 0) != (i != j) {
				t.Errorf("Diff() from value %d to value %d = %v; want a change only if they differ", i, j, got)
			}
		}
	}
}
