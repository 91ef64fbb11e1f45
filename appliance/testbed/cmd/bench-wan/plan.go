package main

import (
	"fmt"
	"slices"
	"strings"
)

// trial is one migration that is planned.
type trial struct {
	load   load
	line   namedLine
	method method
	run    int // from 1
}

func (t trial) String() string {
	return fmt.Sprintf("%s/%s/%s, run %d", t.load.name, t.line.name, t.method.name(), t.run)
}

// in tells whether it was carried out.
func (t trial) in(list []row) bool {
	return slices.ContainsFunc(list, func(r row) bool {
		return r.Load == t.load.name && r.Line == t.line.name && r.Method == t.method.name() && r.Run == t.run
	})
}

// choice is what is measured.
type choice struct {
	loads   []load
	lines   []namedLine
	methods []method
}

// plan the migrations in the order of their worth: the first rank of lines under each load,
// then the second one. Methods take turns, so that all of them see the same machine.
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

// choose some of all: LOADS/LINES/METHODS.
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
			return nil, fmt.Errorf("no %q, there are %s", n, strings.Join(known, ", "))
		}
		list = append(list, all[i])
	}
	return list, nil
}
