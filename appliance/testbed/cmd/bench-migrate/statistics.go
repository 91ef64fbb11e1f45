package main

import (
	"cmp"
	"slices"
)

// spread is the median, minimum and maximum of a metric over the runs of one method.
type spread struct {
	n                int
	median, min, max float64
}

func spreadOf(values []float64) spread {
	if len(values) == 0 {
		return spread{}
	}
	v := slices.Sorted(slices.Values(values))
	s := spread{n: len(v), median: v[len(v)/2], min: v[0], max: v[len(v)-1]}
	if len(v)%2 == 0 {
		s.median = (v[len(v)/2-1] + v[len(v)/2]) / 2
	}
	return s
}

// scene is a combination of load, link and budget under which the methods are compared.
type scene struct {
	load         string
	linkBitsPerS int64
	rttMs        float64
	budgetMs     int
}

// summary holds the statistics of one migration method for one combination of workload, link and budget. The times and
// byte counts cover only the successful migrations.
type summary struct {
	method      string
	runs        []Row
	moved       int
	total       spread // s
	blackout    spread // ms
	stop        spread // ms
	linkBytes   spread
	migratorCPU spread // in seconds; this field and the next two also cover failed migrations
	tried       spread // s
	corrupt     uint64
}

// allMoved reports whether every run moved the guest.
func (s summary) allMoved() bool { return len(s.runs) > 0 && s.moved == len(s.runs) }

// outcome returns the outcome of the first unsuccessful run, or moved if all runs succeeded.
func (s summary) outcome() string {
	for _, r := range s.runs {
		if r.Outcome != moved {
			return r.Outcome
		}
	}
	return moved
}

// comparison holds the results of all migration methods for one combination of workload, link and budget.
type comparison struct {
	scene
	methods []summary
}

// compare groups the results by workload, link, budget and migration method, in the sequence in which the benchmark
// runs them.
func compare(rows []Row) []comparison {
	var all []comparison
	for _, r := range rows {
		s := scene{r.Load, r.LinkBitsPerS, r.RTTMs, r.BudgetMs}
		i := slices.IndexFunc(all, func(c comparison) bool { return c.scene == s })
		if i < 0 {
			i, all = len(all), append(all, comparison{scene: s})
		}
		m := slices.IndexFunc(all[i].methods, func(m summary) bool { return m.method == r.Method })
		if m < 0 {
			m, all[i].methods = len(all[i].methods), append(all[i].methods, summary{method: r.Method})
		}
		all[i].methods[m].runs = append(all[i].methods[m].runs, r)
	}
	names := methods()
	for i := range all {
		for m := range all[i].methods {
			all[i].methods[m].summarise()
		}
		slices.SortStableFunc(all[i].methods, func(a, b summary) int {
			return cmp.Compare(slices.Index(names, a.method), slices.Index(names, b.method))
		})
	}
	return all
}

func (s *summary) summarise() {
	all := func(figure func(Row) float64) spread {
		var v []float64
		for _, r := range s.runs {
			v = append(v, figure(r))
		}
		return spreadOf(v)
	}
	ofMoved := func(figure func(Row) float64) spread {
		var v []float64
		for _, r := range s.runs {
			if r.Outcome == moved {
				v = append(v, figure(r))
			}
		}
		return spreadOf(v)
	}
	s.total = ofMoved(func(r Row) float64 { return r.TotalS })
	s.moved = s.total.n
	s.blackout = ofMoved(func(r Row) float64 { return r.BlackoutMs })
	s.stop = ofMoved(func(r Row) float64 { return r.StopMs })
	s.linkBytes = ofMoved(func(r Row) float64 { return float64(r.LinkBytes) })
	s.migratorCPU = all(func(r Row) float64 { return r.MigratorCPUS })
	s.tried = all(func(r Row) float64 { return r.TotalS })
	for _, r := range s.runs {
		s.corrupt += r.CorruptPages
	}
}

// totals counts the budget overruns and corrupt pages over all rows.
type totals struct {
	switchovers, overruns int // Bumpless only; an overrun is a stop time or blackout above the budget
	corrupt               uint64
	nativeCorrupt         uint64
}

func count(rows []Row) (t totals) {
	for _, r := range rows {
		if isNative(r.Method) {
			t.nativeCorrupt += r.CorruptPages
			continue
		}
		t.corrupt += r.CorruptPages
		if r.StopMs > 0 {
			t.switchovers++
		}
		if r.StopMs > 0 && max(r.StopMs, r.BlackoutMs) > float64(r.BudgetMs) {
			t.overruns++
		}
	}
	return t
}
