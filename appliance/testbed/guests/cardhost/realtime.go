package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"

	"golang.org/x/sys/unix"

	"bumpless/appliance/vm"
	"bumpless/appliance/vm/qemu"
)

// startRealtime starts the guest on the second CPU and in huge pages, with a port by vhost in VLAN 9.
func (h *host) startRealtime() error {
	spec := relay
	spec.Devices, spec.Ports = nil, []vm.Port{{MAC: mac, Bridge: bus, VLAN: 9, Vhost: true}}
	spec.CPUs, spec.Processors, spec.HugePages = []int{1}, vm.Realtime, "2M"
	h.runner.SetSpecs(map[string]vm.Spec{spec.Name: spec})
	err := errors.Join(qemu.KeepOff(spec.CPUs), ip("link set "+bus+" type bridge vlan_filtering 1"),
		os.WriteFile("/proc/sys/vm/nr_hugepages", []byte(strconv.Itoa(spec.MemoryMiB/2)), 0))
	if err != nil {
		return err
	}
	return h.start()
}

// threadStatus are lines of /proc/PID/task/TID/status (proc_pid_status(5)).
var threadStatus = regexp.MustCompile(`(?s)^Name:\t([^\n]*).*\nPid:\t(\d+).*\nCpus_allowed_list:\t(\S+).*\nvoluntary_ctxt_switches:\t(\d+)`)

// printThreads of the guest's QEMU, as the kernel schedules them.
func (h *host) printThreads() error {
	copies, err := h.runner.Find()
	if err != nil || len(copies) != 1 {
		return fmt.Errorf("%d copies of the guest: %v", len(copies), err)
	}
	files, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", copies[0].PID))
	for _, file := range files {
		text, _ := os.ReadFile(file) // a thread may have ended
		m := threadStatus.FindStringSubmatch(string(text))
		if m == nil {
			continue
		}
		thread, _ := strconv.Atoi(m[2]) // digits
		if scheduled, err := unix.SchedGetAttr(thread, 0); err == nil {
			fmt.Printf("%s: policy %d on CPUs %s, woken %s times\n", m[1], scheduled.Policy, m[3], m[4])
		}
	}
	return err
}
