package main

import (
	"time"

	"bumpless/appliance/testbed/protection"
)

// load describes how the benchmark's guest, which has 384 MiB, writes to its memory during a migration.
type load struct {
	name  string
	dirty []protection.Region
}

// loads lists the workloads, starting with the most informative.
var loads = []load{
	{"mix", []protection.Region{{
		Name:       "hot",
		MiB:        4,
		PagesPerS:  6000,
		WriteBytes: 4096,
	}, {
		Name:       "warm",
		MiB:        32,
		PagesPerS:  1500,
		WriteBytes: 64,
	}, {Name: "cold", MiB: 96, PagesPerS: 50, WriteBytes: 64}}},
	{"hot16", []protection.Region{{Name: "hot", MiB: 16, PagesPerS: 8000, WriteBytes: 4096}}},
	{"idle", []protection.Region{{Name: "still", MiB: 4, PagesPerS: 0, WriteBytes: 64}}},
}

// namedLine is a simulated WAN link with a name and a rank. Links with a lower rank are measured first.
type namedLine struct {
	name string
	rank int
	line
}

const (
	gigabit = 1e9
	ranks   = 3
)

var lines = []namedLine{
	{"50ms", 0, line{BitsPerS: gigabit, OneWay: 25 * time.Millisecond}},
	{"100ms", 0, line{BitsPerS: gigabit, OneWay: 50 * time.Millisecond}},
	{"1ms", 0, line{BitsPerS: gigabit, OneWay: time.Millisecond / 2}},
	{"50ms-loss", 1, line{BitsPerS: gigabit, OneWay: 25 * time.Millisecond, Loss: 0.001}},
	{"100ms-loss", 1, line{BitsPerS: gigabit, OneWay: 50 * time.Millisecond, Loss: 0.001}},
	{"20ms", 1, line{BitsPerS: gigabit, OneWay: 10 * time.Millisecond}},
	{"unshaped", 2, line{OneWay: 50 * time.Microsecond}},
	{"20ms-loss", 2, line{BitsPerS: gigabit, OneWay: 10 * time.Millisecond, Loss: 0.001}},
	{"1ms-loss", 2, line{BitsPerS: gigabit, OneWay: time.Millisecond / 2, Loss: 0.001}},
}

// method is a combination of QEMU migration settings, TCP tuning and the use of relays.
type method struct {
	mode    string
	tuned   bool // use BBR and 64 MB windows instead of Debian's defaults
	multifd int  // number of multifd channels with zstd, or 0 for no multifd
	pair    bool // migrate through a pair of relays
}

func (m method) name() string {
	if m.pair {
		return "pair-" + m.mode
	}
	return m.mode
}

var methods = []method{
	{mode: "precopy"}, {mode: "precopy", pair: true},
	{mode: "precopy-bbr", tuned: true}, {mode: "precopy-bbr", tuned: true, pair: true},
	{mode: "multifd-zstd", tuned: true, multifd: 8}, {mode: "multifd-zstd", tuned: true, multifd: 8, pair: true},
}
