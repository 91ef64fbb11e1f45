package main

import (
	"math/rand/v2"
	"testing"
	"time"

	"bumpless/appliance/testbed"
	"bumpless/appliance/testbed/protection"
)

func TestChecker(t *testing.T) {
	type reports = []protection.Report
	boot := func(id uint32, writes uint64) protection.Report {
		return protection.Report{BootID: id, DiskWritten: writes}
	}
	five := map[uint32]uint64{1: 5}
	for _, tt := range []struct {
		name     string
		reports  reports // one per second, after boot 1 has reported 10 writes
		restored map[uint32]uint64
		want     findings
		allowed  effect
		passes   bool
	}{
		{"writes", reports{boot(1, 12)}, nil, findings{Writes: 2, StallS: 1}, stalls, true},
		{"a restart", reports{boot(2, 0), boot(2, 11)}, nil, findings{Boots: 1}, restarts, true},
		{"an unexpected restart", reports{boot(2, 10)}, nil, findings{Boots: 1}, errs, false},
		{"a loss that later writes hide", reports{boot(2, 9), boot(2, 20)}, nil,
			findings{Lost: 1, Writes: 11, Boots: 1, StallS: 1}, restarts, false},
		{"a blank disk", reports{boot(2, 0), boot(2, 1)}, nil, findings{Lost: 9, Boots: 1}, restarts, false},
		{"a backup", reports{boot(2, 5)}, five, findings{Boots: 1}, restarts, true},
		{"an older backup", reports{boot(2, 4)}, five, findings{Lost: 1, Boots: 1}, restarts, false},
		{"damage", reports{{BootID: 1, DiskWritten: 10, DiskCorrupt: 3, DiskErrors: 2}}, nil,
			findings{Damaged: 1, IOErrors: 2, StallS: 1}, restarts, false},
		{"an I/O error", reports{{BootID: 1, DiskWritten: 10, DiskCorrupt: 2, DiskErrors: 2}}, nil,
			findings{IOErrors: 2, StallS: 1}, stalls, false},
		{"a stall", reports{
			boot(1, 10), boot(1, 10), boot(1, 10), boot(1, 10), boot(1, 10), boot(1, 10), boot(1, 10), boot(1, 10),
		}, nil, findings{StallS: 8}, stalls, false},
	} {
		seen := testbed.Sightings{{At: time.Unix(0, 0), Report: boot(1, 10)}}
		var c checker
		c.take(seen)
		for i, r := range tt.reports {
			seen = append(seen, testbed.Sighting{At: time.Unix(int64(i+1), 0), Report: r})
		}
		c.restored = tt.restored
		got := c.take(seen)
		if err := got.check(tt.allowed); got != tt.want || (err == nil) != tt.passes {
			t.Errorf("%s: take() = %+v, check() = %v; want %+v, passing: %v", tt.name, got, err, tt.want, tt.passes)
		}
	}
}

func TestAHundredFaultsIncludeEveryKindTwice(t *testing.T) {
	drawn := map[string]int{}
	for _, f := range draw(faults, 100, rand.New(rand.NewPCG(1, 0))) {
		drawn[f.name]++
	}
	for _, f := range faults {
		if drawn[f.name] < 2 || len(drawn) != len(faults) {
			t.Errorf("%s is drawn %d times among %d kinds; want twice among %d", f.name, drawn[f.name], len(drawn),
				len(faults))
		}
	}
}
