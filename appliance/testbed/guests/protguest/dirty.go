package main

import (
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"bumpless/appliance/testbed/protection"
)

// slice is how often the writers and the verifiers wake up.
const slice = 5 * time.Millisecond

// sliceOf returns the interval at which the goroutines that write and verify memory wake up. Tests choose a long GOOSE
// period for slow hosts, so a long period also lengthens this interval.
func sliceOf(s protection.Settings) time.Duration {
	if s.WorkInterval > 0 {
		return s.WorkInterval
	}
	return min(max(slice, s.GoosePeriod/2), 10*slice)
}

func startDirtying(s protection.Settings, c *counters) error {
	var all []*protection.Pages
	for i, r := range s.Dirty {
		memory, err := unix.Mmap(-1, 0, r.MiB<<20, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON)
		if err != nil {
			return fmt.Errorf("allocate region %s of %d MiB: %w", r.Name, r.MiB, err)
		}
		pages := protection.NewPages(memory, i)
		all = append(all, pages)
		go write(pages, r, sliceOf(s), c)
	}
	go verify(all, sliceOf(s), time.Duration(s.VerifyPassMs)*time.Millisecond, c)
	return nil
}

// write rewrites the region's pages in turn, at the region's rate. After a pause of the guest it catches up on at
// most 0.1 s of missed work.
func write(pages *protection.Pages, r protection.Region, every time.Duration, c *counters) {
	next, owed, last := 0, 0.0, time.Now()
	for {
		time.Sleep(every)
		now := time.Now()
		owed = min(owed+now.Sub(last).Seconds()*float64(r.PagesPerS), float64(r.PagesPerS)/10+1)
		for last = now; owed >= 1; owed-- {
			pages.Write(next, r.WriteBytes)
			next = (next + 1) % pages.Len()
			c.written.Add(1)
		}
	}
}

// verify checks all memory regions for corruption in an endless loop. The argument length is about how long one pass
// over them takes.
func verify(all []*protection.Pages, every, length time.Duration, c *counters) {
	total := 0
	for _, p := range all {
		total += p.Len()
	}
	chunk := max(1, total*int(every)/int(length))
	for {
		done := 0
		for region, p := range all {
			for i := range p.Len() {
				if !p.Verify(i) {
					c.corrupt.Add(1)
					fmt.Printf("protguest: CORRUPT region=%d page=%d\n", region, i)
				}
				if done++; done%chunk == 0 {
					time.Sleep(every)
				}
			}
		}
		time.Sleep(every)
		c.passes.Add(1)
	}
}
