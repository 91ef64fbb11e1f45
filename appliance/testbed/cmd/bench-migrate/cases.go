package main

import (
	"fmt"
	"slices"
	"strings"

	"bumpless/appliance/testbed/pair"
	"bumpless/appliance/testbed/protection"
	"bumpless/migrate/policy"
)

// load is the workload that the guest runs during a move.
type load struct {
	name    string
	regions []protection.Region
	// program is the application that the guest runs in addition to the protection task. It is one of protection.Loads,
	// or "" for none.
	program string
	// budgets are the downtime budgets to test, in ms. The first is QEMU's default. The second, if any, is the time to
	// send the guest's constantly rewritten memory uncompressed at 200 Mbit/s, plus at least 20%.
	budgets []int
}

// Memory sizes of the guests. A load with a program needs more, because its files and page cache are in memory.
const (
	guestMiB   = 384
	programMiB = 512
)

func (l load) memoryMiB() int {
	if l.program != "" {
		return programMiB
	}
	return guestMiB
}

// checked is the memory region that a guest writes and checks for corruption while it also runs an application.
var checked = []protection.Region{{Name: "check", MiB: 4, PagesPerS: 100, WriteBytes: 64}}

// readOnlyRegion is the memory region that an idle guest checks for corruption. The guest never rewrites it, but checks
// it as often as any other region.
var readOnlyRegion = []protection.Region{{Name: "still", MiB: 4, WriteBytes: 64}}

// loads lists the workloads. The programs run on one emulated CPU, at a lower priority than the protection task.
//
// The figures below come from the traces in migrate/replay/testdata, which sample QEMU's dirty bitmap several times a
// second. They give the dirty pages per second, the distinct dirty pages in 5 s, and the share of dirty pages whose
// content was unchanged. The idle guest has 2,700 pages/s and 700 distinct pages.
//
//	redis       a cache of 95,000 keys and a hash, 256-byte values, no persistence; redis-benchmark with
//	            50 clients runs SET, GET, INCR, push, pop and HSET: 10,000 pages/s, 7,500 distinct, 43%
//	postgresql  pgbench's default transactions, 4 clients, scale 3 (45 MB), 64 MB of shared buffers,
//	            data and log on a tmpfs: 7,300 pages/s, 5,000 distinct, 45%
//	compile     make and gcc -O2 -g on four generated C files in a loop, checking that the objects
//	            are identical: 5,800 pages/s, 3,500 distinct, 32%
var loads = []load{
	{name: "idle", budgets: []int{300}, regions: readOnlyRegion},
	{
		name:    "hot16",
		budgets: []int{300, 1000},
		regions: []protection.Region{{Name: "hot", MiB: 16, PagesPerS: 8000, WriteBytes: protection.PageSize}},
	},
	{
		name:    "hot48",
		budgets: []int{300, 2500},
		regions: []protection.Region{{Name: "hot", MiB: 48, PagesPerS: 24000, WriteBytes: protection.PageSize}},
	},
	{
		name:    "mix",
		budgets: []int{300},
		regions: []protection.Region{
			{Name: "hot", MiB: 4, PagesPerS: 6000, WriteBytes: protection.PageSize},
			{Name: "warm", MiB: 32, PagesPerS: 1500, WriteBytes: 64},
			{Name: "cold", MiB: 96, PagesPerS: 50, WriteBytes: 64}},
	},
	{name: "redis", program: protection.LoadRedis, regions: checked, budgets: []int{300}},
	{name: "postgresql", program: protection.LoadPostgreSQL, regions: checked, budgets: []int{300}},
	{name: "compile", program: protection.LoadCompile, regions: checked, budgets: []int{300}},
}

// cable describes the simulated link between the two hosts.
type cable struct {
	name     string
	bitsPerS int64 // 0: not shaped
	rttMs    int   // added round-trip time
	byName   bool  // the link is benchmarked only if the -only flag names it
}

// links lists the simulated links. Both hosts share the cores of one machine, so 500 Mbit/s here is comparable to 1
// Gbit/s between hosts that each have that many cores.
var links = []cable{
	{name: "200M", bitsPerS: 200e6}, {name: "1G", bitsPerS: 1e9}, {name: "unshaped"},
	{name: "1G-20ms", bitsPerS: 1e9, rttMs: 20},
	{name: "500M", bitsPerS: 500e6, byName: true},
}

func linkName(bitsPerS int64, rttMs float64) string {
	for _, l := range links {
		if l.bitsPerS == bitsPerS && float64(l.rttMs) == rttMs {
			return l.name
		}
	}
	return fmt.Sprintf("%dM-%gms", bitsPerS/1e6, rttMs)
}

// native is one of QEMU's built-in migration methods.
type native struct {
	name string
	pair.Native
}

// nativePrefix distinguishes QEMU's methods from the Bumpless policies, which also include one named precopy.
const nativePrefix = "qemu-"

func isNative(method string) bool { return strings.HasPrefix(method, nativePrefix) }

var natives = []native{
	{nativePrefix + "precopy", pair.Native{Compression: "none"}},
	{nativePrefix + "xbzrle", pair.Native{Capabilities: []string{"xbzrle"}, Compression: "none"}},
	{nativePrefix + "auto-converge", pair.Native{Capabilities: []string{"auto-converge"}, Compression: "none"}},
	{nativePrefix + "multifd-zstd", pair.MultifdZstd},
	{nativePrefix + "multifd-zero-page", pair.Native{Capabilities: []string{"multifd"}, Compression: "none"}},
}

// defaultPolicy is the migration policy that a site uses by default.
const defaultPolicy = "bumpless"

// methods returns the names of all methods in the sequence in which they run.
func methods() []string {
	var names []string
	for _, n := range natives {
		names = append(names, n.name)
	}
	return append(names, policy.Names()...)
}

// quick is the subset of the benchmark that finishes in a few minutes.
var quick = selection{
	loads:   []string{"idle", "hot16", "mix"},
	links:   []string{"200M", "1G"},
	methods: []string{nativePrefix + "precopy", nativePrefix + "multifd-zstd", defaultPolicy},
}

// trial is one planned migration of the benchmark.
type trial struct {
	load     load
	cable    cable
	budgetMs int
	method   string
	run      int // from 1
}

func (t trial) String() string {
	return fmt.Sprintf("%s, %s, %d ms, %s, run %d", t.load.name, t.cable.name, t.budgetMs, t.method, t.run)
}

// plan returns the migrations to measure, grouped by workload so that each workload's guest boots only once. On each
// link the migration methods take turns, so that a gradual change in machine speed affects all of them equally.
func plan(s selection, runs int, firstBudgetOnly bool) []trial {
	var all []trial
	for _, l := range loads {
		for _, k := range links {
			if k.byName && len(s.links) == 0 {
				continue
			}
			for run := 1; run <= runs; run++ {
				for i, budget := range l.budgets {
					if i > 0 && firstBudgetOnly {
						continue
					}
					for _, m := range methods() {
						if s.has(l.name, k.name, m) {
							all = append(all, trial{l, k, budget, m, run})
						}
					}
				}
			}
		}
	}
	return all
}

// selection filters the loads, links and methods. An empty list selects all.
type selection struct{ loads, links, methods []string }

func (s selection) has(load, link, method string) bool {
	in := func(list []string, x string) bool { return len(list) == 0 || slices.Contains(list, x) }
	return in(s.loads, load) && in(s.links, link) && in(s.methods, method)
}

// only narrows a selection by a filter of the form LOADS/LINKS/METHODS. Each part is a comma-separated list. An empty
// or missing part has no effect.
func (s selection) only(filter string) (selection, error) {
	parts := strings.Split(filter, "/")
	if len(parts) > 3 {
		return s, fmt.Errorf("-only %q: want LOADS/LINKS/METHODS", filter)
	}
	for len(parts) < 3 {
		parts = append(parts, "")
	}
	var loadNames, linkNames []string
	for _, l := range loads {
		loadNames = append(loadNames, l.name)
	}
	for _, l := range links {
		linkNames = append(linkNames, l.name)
	}
	narrow := func(list *[]string, words string, known []string) error {
		if words == "" {
			return nil
		}
		*list = strings.Split(words, ",")
		for _, w := range *list {
			if !slices.Contains(known, w) {
				return fmt.Errorf("-only %q: unknown name %q; want one of %v", filter, w, known)
			}
		}
		return nil
	}
	if err := narrow(&s.loads, parts[0], loadNames); err != nil {
		return s, err
	}
	if err := narrow(&s.links, parts[1], linkNames); err != nil {
		return s, err
	}
	if err := narrow(&s.methods, parts[2], methods()); err != nil {
		return s, err
	}
	return s, nil
}
