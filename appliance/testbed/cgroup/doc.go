// Package cgroup limits the memory of a group of processes, to simulate a server under memory pressure.
package cgroup
