package main

import (
	"fmt"
	"slices"
	"strings"
)

// trial is one planned migration.
type trial struct {
	load   load
	line   namedLine
	method method
	run    int // from 1
}

func (t trial) String() string {
	return fmt.Sprintf("%s/%s/%s, run %d", t.load.name, t.line.name, t.method.name(), t.run)
}

// in reports whether list already has a result for the trial.
func (t trial) in(list []row) bool {
	return slices.ContainsFunc(list, func(r row) bool {
		return r.Load == t.load.name && r.Line == t.line.name && r.Method == t.method.name() && r.Run == t.run
	})
}

// choice is the set of loads, links and methods to measure.
type choice struct {
	loads   []load
	lines   []namedLine
	methods []method
}

// plan returns the migrations to measure. It starts with all workloads on the most informative links (lowest rank), and
// continues with the links of the next rank. The migration methods take turns, so that they all run under the same
// machine conditions.
func (c choice) plan(count int) (list []trial) {
	for rank := range ranks {
		for _, load := range c.loads {
			for _, line := range c.lines {
				if line.rank != rank {
					continue
				}
				for run := range count {
					for _, method := range c.methods {
						list = append(list, trial{load, line, method, run + 1})
					}
				}
			}
		}
	}
	return list
}

// choose parses a filter of the form LOADS/LINES/METHODS. An empty part selects everything.
func choose(only string) (c choice, err error) {
	parts := strings.Split(only+"//", "/")
	if c.loads, err = pick(loads, parts[0], func(l load) string { return l.name }); err != nil {
		return c, err
	}
	if c.lines, err = pick(lines, parts[1], func(l namedLine) string { return l.name }); err != nil {
		return c, err
	}
	c.methods, err = pick(methods, parts[2], method.name)
	return c, err
}

func pick[T any](all []T, names string, name func(T) string) (list []T, err error) {
	if names == "" {
		return all, nil
	}
	for _, n := range strings.Split(names, ",") {
		i := slices.IndexFunc(all, func(t T) bool { return name(t) == n })
		if i < 0 {
			var known []string
			for _, t := range all {
				known = append(known, name(t))
			}
			return nil, fmt.Errorf("unknown name %q; want one of %s", n, strings.Join(known, ", "))
		}
		list = append(list, all[i])
	}
	return list, nil
}
