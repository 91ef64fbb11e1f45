//go:build linux

package vm

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
)

// CPUs describes the CPU models and flags that a host offers to guests.
type CPUs struct {
	// Started maps each guest to the CPU model that its instance on this host was started with. The configuration
	// may have changed since.
	Started map[string]string `json:"started"`
	// Flags maps a CPU model, with its options as passed to QEMU's -cpu, to the flags that a guest would see.
	Flags map[string][]string `json:"flags"`
	// Models maps each named QEMU CPU model that this host fully supports to its number of flags. A guest sees the
	// same CPU on every host that fully supports its model.
	Models map[string]int `json:"models"`
	// Problem is the reason why QEMU could not be queried, or "" if the query succeeded.
	Problem string `json:"problem,omitempty"`
}

// Lost returns the CPU flags that the guest has on the source but would lack on this host, where it would start
// with s.CPU. A guest cannot detect a lost flag, so it would keep using the feature and crash.
func (c CPUs) Lost(s Spec, source CPUs) ([]string, error) {
	if problem := cmp.Or(source.Problem, c.Problem); problem != "" {
		return nil, fmt.Errorf("cannot check whether guest %s would keep its CPU flags: %s", s.Name, problem)
	}
	started := source.Started[s.Name]
	has, known := source.Flags[started]
	if !known {
		return nil, fmt.Errorf(
			"QEMU on the source did not report the CPU flags that guest %s was started with (cpu %q)", s.Name, started)
	}
	gets, known := c.Flags[s.CPU]
	if !known {
		return nil, fmt.Errorf("QEMU on the destination did not report the CPU flags that guest %s would have (cpu "+
			"%q): check that the model exists", s.Name, s.CPU)
	}
	return Without(has, gets), nil
}

// Without returns the elements of flags that are not in other.
func Without(flags, other []string) (missing []string) {
	for _, f := range flags {
		if !slices.Contains(other, f) {
			missing = append(missing, f)
		}
	}
	return missing
}

// CommonModel returns the named CPU model with the most flags that all hosts support, or "" if there is none.
func CommonModel(hosts []CPUs) string {
	best := ""
	if len(hosts) == 0 {
		return best
	}
	for _, name := range slices.Sorted(maps.Keys(hosts[0].Models)) { // sorting prefers "Name" to its alias "Name-v1"
		everywhere := !slices.ContainsFunc(hosts, func(c CPUs) bool { return c.Models[name] == 0 })
		if everywhere && hosts[0].Models[name] > hosts[0].Models[best] {
			best = name
		}
	}
	return best
}
