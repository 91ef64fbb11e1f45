package main

import (
	"fmt"
	"slices"
)

// What a pair of relays is to reach, against QEMU alone on the same line.
const (
	longLineMs  = 50   // of round trip: from there on
	mostOfStock = 0.5  // of pre-copy's total time and stop, as it comes
	mostOfBest  = 1.1  // of the best total time and stop without relays, on any line
	leastRate   = 0.75 // of the data rate at 1 ms, at 100 ms
)

// goals says of each kind of line whether pre-copy through the pair reaches them. A kind of which
// something was not measured is left out.
func goals(medians []row) (list []string) {
	find := func(load, line, method string) (row, bool) {
		i := slices.IndexFunc(medians, func(r row) bool { return r.Load == load && r.Line == line && r.Method == method })
		if i < 0 {
			return row{}, false
		}
		return medians[i], true
	}
	say := func(of row, what string, value, limit float64, unit string, ok bool) {
		word := "reached"
		if !ok {
			word = "MISSED "
		}
		list = append(list, fmt.Sprintf("%s  %s/%s: %s %.4g %s, wanted %.4g", word, of.Load, of.Line, what, value, unit, limit))
	}
	for _, pair := range medians {
		stock, known := find(pair.Load, pair.Line, "precopy")
		if pair.Method != "pair-precopy" || !known {
			continue
		}
		if pair.Outcome != moved {
			say(pair, "moved", 0, 1, "guests", false)
			continue
		}
		if stock.Outcome == moved && pair.RoundTrip >= longLineMs {
			say(pair, "total time", pair.TotalS, mostOfStock*stock.TotalS, "s", pair.TotalS <= mostOfStock*stock.TotalS)
			say(pair, "stop", pair.StopMs, mostOfStock*stock.StopMs, "ms", pair.StopMs <= mostOfStock*stock.StopMs)
		}
		if totalS, stopMs, ok := bestAlone(medians, pair); ok {
			say(pair, "total time against the best without relays", pair.TotalS, mostOfBest*totalS, "s", pair.TotalS <= mostOfBest*totalS)
			say(pair, "stop against the best without relays", pair.StopMs, mostOfBest*stopMs, "ms", pair.StopMs <= mostOfBest*stopMs)
		}
		if near, ok := find(pair.Load, "1ms", pair.Method); ok && pair.Line == "100ms" && near.Outcome == moved {
			rate, limit := pair.bytesPerS()/1e6, leastRate*near.bytesPerS()/1e6
			say(pair, "data rate", rate, limit, "MB/s", rate >= limit)
		}
	}
	return list
}

func (r row) bytesPerS() float64 { return float64(r.LinkBytes) / r.TotalS }

// bestAlone are the shortest total time and the shortest stop without relays, each of its own method.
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
