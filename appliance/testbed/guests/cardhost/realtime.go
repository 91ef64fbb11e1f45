package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"

	"golang.org/x/sys/unix"

	"bumpless/appliance/config"
	"bumpless/appliance/vm"
	"bumpless/appliance/vm/qemu"
)

// startRealtime starts the guest pinned to the second CPU, with huge pages and a vhost port in VLAN 9.
func (h *host) startRealtime() error {
	spec := relay
	spec.Devices, spec.Ports = nil, []vm.Port{{MAC: mac, Bridge: bus, VLAN: 9, Vhost: true}}
	spec.HostCPUs, spec.CPUs, spec.HugePages = []int{1}, config.CPUsRealtime, "2M"
	h.runner.SetSpecs(map[string]vm.Spec{spec.Name: spec})
	err := errors.Join(qemu.KeepOff(spec.HostCPUs), ip("link set "+bus+" type bridge vlan_filtering 1"),
		os.WriteFile("/proc/sys/vm/nr_hugepages", []byte(strconv.Itoa(spec.MemoryMiB/2)), 0))
	if err != nil {
		return err
	}
	return h.start()
}

// threadStatus extracts fields from /proc/PID/task/TID/status (proc_pid_status(5)).
var threadStatus = regexp.MustCompile(
	`(?s)^Name:\t([^\n]*).*\nPid:\t(\d+).*\nCpus_allowed_list:\t(\S+).*\nvoluntary_ctxt_switches:\t(\d+)`)

// printThreads prints the scheduling policy, CPUs and wake-up count of each thread of the guest's QEMU.
func (h *host) printThreads() error {
	instances, err := h.runner.Find()
	if err != nil || len(instances) != 1 {
		return fmt.Errorf("found %d instances of the guest, want 1: %v", len(instances), err)
	}
	files, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", instances[0].PID))
	for _, file := range files {
		text, _ := os.ReadFile(file) // a thread may have ended
		m := threadStatus.FindStringSubmatch(string(text))
		if m == nil {
			continue
		}
		thread, _ := strconv.Atoi(m[2]) // the pattern matched only digits
		if scheduled, err := unix.SchedGetAttr(thread, 0); err == nil {
			fmt.Printf("%s: policy %d on CPUs %s, woken %s times\n", m[1], scheduled.Policy, m[3], m[4])
		}
	}
	return err
}
