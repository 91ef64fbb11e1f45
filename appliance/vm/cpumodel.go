package vm

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
)

// CPUs says which processors guests have on a host.
type CPUs struct {
	// Started is, by guest, the CPU model that the copy here was started with. The site
	// file may name another one by now.
	Started map[string]string `json:"started"`
	// Flags of the processors, by CPU model with its options, as QEMU's -cpu takes it.
	Flags map[string][]string `json:"flags"`
	// Models are QEMU's named CPU models of which this host has every flag, with the
	// number of flags. Those look the same on every such host.
	Models map[string]int `json:"models"`
	// Problem is why QEMU did not say it; "" where it did.
	Problem string `json:"problem,omitempty"`
}

// Lost are the flags that the guest's processors have at the source and would not have
// here, where it would be started as its spec says. A guest that lost one is not told: it
// goes on to use it, and crashes.
func (c CPUs) Lost(s Spec, source CPUs) ([]string, error) {
	if problem := cmp.Or(source.Problem, c.Problem); problem != "" {
		return nil, fmt.Errorf("whether guest %s would keep its CPU flags is not known: %s", s.Name, problem)
	}
	started := source.Started[s.Name]
	has, known := source.Flags[started]
	if !known {
		return nil, fmt.Errorf("QEMU there does not say which CPU flags guest %s was started with (cpu %q)", s.Name, started)
	}
	gets, known := c.Flags[s.CPU]
	if !known {
		return nil, fmt.Errorf("QEMU here does not say which CPU flags guest %s would have (cpu %q): does the model exist?", s.Name, s.CPU)
	}
	return Without(has, gets), nil
}

// Without are the flags of one list that the other one lacks.
func Without(flags, other []string) (missing []string) {
	for _, f := range flags {
		if !slices.Contains(other, f) {
			missing = append(missing, f)
		}
	}
	return missing
}

// CommonModel is the named CPU model with the most flags that all hosts have; "" for none.
func CommonModel(hosts []CPUs) string {
	best := ""
	if len(hosts) == 0 {
		return best
	}
	for _, name := range slices.Sorted(maps.Keys(hosts[0].Models)) { // "Name" comes before "Name-v1", which is the same
		everywhere := !slices.ContainsFunc(hosts, func(c CPUs) bool { return c.Models[name] == 0 })
		if everywhere && hosts[0].Models[name] > hosts[0].Models[best] {
			best = name
		}
	}
	return best
}
