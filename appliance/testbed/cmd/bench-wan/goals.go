package main

import (
	"fmt"
	"slices"
)

// Performance goals for a migration through two Bumpless relays, as ratios to a plain QEMU migration over the same
// link.
const (
	longLineMs  = 50   // the goal mostOfStock applies only to links with at least this round-trip time
	mostOfStock = 0.5  // maximum total and stop time, relative to untuned pre-copy
	mostOfBest  = 1.1  // maximum total and stop time, relative to the best method without relays
	leastRate   = 0.75 // minimum data rate at 100 ms, relative to the rate at 1 ms
)

// goals returns one line of text per performance goal and link, stating whether a pre-copy migration through the relays
// reaches that goal. It omits goals that lack a measurement.
func goals(medians []row) (list []string) {
	find := func(load, line, method string) (row, bool) {
		i := slices.IndexFunc(medians, func(r row) bool {
			return r.Load == load && r.Line == line && r.Method == method
		})
		if i < 0 {
			return row{}, false
		}
		return medians[i], true
	}
	report := func(of row, what string, value, limit float64, unit string, ok bool) {
		word := "reached"
		if !ok {
			word = "MISSED "
		}
		list = append(list, fmt.Sprintf("%s  %s/%s: %s %.4g %s, wanted %.4g",
			word, of.Load, of.Line, what, value, unit, limit))
	}
	for _, pair := range medians {
		stock, known := find(pair.Load, pair.Line, "precopy")
		if pair.Method != "pair-precopy" || !known {
			continue
		}
		if pair.Outcome != moved {
			report(pair, "moved", 0, 1, "guests", false)
			continue
		}
		if stock.Outcome == moved && pair.RoundTrip >= longLineMs {
			report(pair, "total time", pair.TotalS, mostOfStock*stock.TotalS, "s",
				pair.TotalS <= mostOfStock*stock.TotalS)
			report(pair, "stop", pair.StopMs, mostOfStock*stock.StopMs, "ms", pair.StopMs <= mostOfStock*stock.StopMs)
		}
		if totalS, stopMs, ok := bestAlone(medians, pair); ok {
			report(pair, "total time against the best without relays", pair.TotalS, mostOfBest*totalS, "s",
				pair.TotalS <= mostOfBest*totalS)
			report(pair, "stop against the best without relays", pair.StopMs, mostOfBest*stopMs, "ms",
				pair.StopMs <= mostOfBest*stopMs)
		}
		if near, ok := find(pair.Load, "1ms", pair.Method); ok && pair.Line == "100ms" && near.Outcome == moved {
			rate, limit := pair.bytesPerS()/1e6, leastRate*near.bytesPerS()/1e6
			report(pair, "data rate", rate, limit, "MB/s", rate >= limit)
		}
	}
	return list
}

func (r row) bytesPerS() float64 { return float64(r.LinkBytes) / r.TotalS }

// bestAlone returns the shortest total time and the shortest stop time without relays. They may come from different
// methods.
func bestAlone(medians []row, of row) (totalS, stopMs float64, ok bool) {
	for _, r := range medians {
		if r.Pair || r.Outcome != moved || r.Load != of.Load || r.Line != of.Line {
			continue
		}
		if !ok {
			totalS, stopMs, ok = r.TotalS, r.StopMs, true
		}
		totalS, stopMs = min(totalS, r.TotalS), min(stopMs, r.StopMs)
	}
	return totalS, stopMs, ok
}
