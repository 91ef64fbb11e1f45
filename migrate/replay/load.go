package replay

import (
	"slices"
	"time"
)

// Load describes a guest's workload, from which a synthetic trace is generated.
type Load struct {
	Name    string
	MiB     uint32 // RAM
	UsedMiB uint32 // non-zero memory at the start of RAM, not counting Regions
	Regions []Region
}

// Region is a part of a guest's memory that the guest keeps writing. The regions lie one after another, behind the used
// memory.
type Region struct {
	MiB       uint32
	PagesPerS int   // page writes per second
	Class     Class // compressibility of the contents; Zero means the same mix as the rest of the memory
	Unchanged int   // percent of the writes that change nothing
	Ring      bool  // written sequentially like a ring buffer; otherwise at random
}

// Loads returns the workloads of the QEMU measurements: an idle Debian guest of 384 MiB, the same guest with a hot set,
// and the same guest with hot, warm and cold memory. In addition, "hot8" writes each page of a small set many times per
// pass, and "ring" is a ring buffer in which each page is written every two seconds.
func Loads() []Load {
	incompressible := Packed(PageSize)
	idle := Region{MiB: 6, PagesPerS: 300, Unchanged: 58}
	guest := func(name string, regions ...Region) Load {
		return Load{Name: name, MiB: 384, UsedMiB: 125, Regions: append([]Region{idle}, regions...)}
	}
	return []Load{
		guest("idle"),
		guest("hot8", Region{MiB: 8, PagesPerS: 40_000, Class: incompressible}),
		guest("hot16", Region{MiB: 16, PagesPerS: 8000, Class: incompressible}),
		guest("ring16", Region{MiB: 16, PagesPerS: 8000, Class: incompressible, Ring: true}),
		guest("hot48", Region{MiB: 48, PagesPerS: 24_000, Class: incompressible}),
		guest("mix",
			Region{MiB: 4, PagesPerS: 6000, Class: incompressible},
			Region{MiB: 32, PagesPerS: 1500, Class: incompressible},
			Region{MiB: 96, PagesPerS: 50, Class: incompressible}),
		guest("ring", Region{MiB: 32, PagesPerS: 4096, Class: incompressible, Ring: true}),
	}
}

const (
	pagesPerMiB = 1 << 20 / PageSize
	tick        = 25 * time.Millisecond // interval between the passes of a synthetic trace
	unusedGap   = 64                    // pages between regions
)

// Trace generates a trace of the given length for the load. The same seed gives the same trace.
func (l Load) Trace(seed uint64, length time.Duration) Trace {
	r := random(seed)
	t := Trace{Pages: l.MiB * pagesPerMiB}
	t.Passes = append(t.Passes, l.bulk(&r))
	for at := tick; at <= length; at += tick {
		t.Passes = append(t.Passes, l.pass(&r, at))
	}
	return t
}

func (l Load) bulk(r *random) (p Pass) {
	for page := range l.UsedMiB * pagesPerMiB {
		p.Add(page, r.class())
	}
	first := l.UsedMiB*pagesPerMiB + unusedGap
	for _, region := range l.Regions {
		for i := range region.MiB * pagesPerMiB {
			p.Add(first+i, region.class(r))
		}
		first += region.MiB*pagesPerMiB + unusedGap
	}
	return p
}

// pass generates the guest's writes in the 25 ms interval (tick) that ends at the given time.
func (l Load) pass(r *random, at time.Duration) Pass {
	written := map[uint32]Class{}
	first := l.UsedMiB*pagesPerMiB + unusedGap
	for _, region := range l.Regions {
		due := func(at time.Duration) int64 { return int64(region.PagesPerS) * int64(at) / int64(time.Second) }
		for n := due(at - tick); n < due(at); n++ {
			page := first + region.page(r, n)
			c := region.class(r)
			if r.below(100) < uint64(region.Unchanged) {
				c = Unchanged
			}
			if was, again := written[page]; !again || was == Unchanged {
				written[page] = c
			}
		}
		first += region.MiB*pagesPerMiB + unusedGap
	}
	pages := make([]uint32, 0, len(written))
	for page := range written {
		pages = append(pages, page)
	}
	slices.Sort(pages)
	p := Pass{At: at}
	for _, page := range pages {
		p.Add(page, written[page])
	}
	return p
}

// page returns the page within the region that the n-th write touches.
func (g Region) page(r *random, n int64) uint32 {
	if g.Ring {
		return uint32(n % int64(g.MiB*pagesPerMiB))
	}
	return uint32(r.below(uint64(g.MiB * pagesPerMiB)))
}

func (g Region) class(r *random) Class {
	if g.Class == Zero {
		return r.class()
	}
	return g.Class
}

// random is splitmix64 (Steele, Lea and Flood 2014).
type random uint64

func (r *random) next() uint64 {
	*r += 0x9e3779b97f4a7c15
	x := uint64(*r)
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

func (r *random) below(n uint64) uint64 { return r.next() % n }

// class returns a random compressibility for a page, distributed as in a freshly booted Debian guest. 22 % of the pages
// are incompressible, and all pages together compress to about half.
func (r *random) class() Class {
	if r.below(100) < 22 {
		return Packed(PageSize)
	}
	return packed + Class(r.below(10))
}
