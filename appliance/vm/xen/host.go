package xen

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"bumpless/appliance/vm"
)

// Info describes this host as Xen reports it.
type Info struct {
	Version string // such as 4.17.7
	// FreeMiB is the memory available for new guests, TotalMiB the host's memory, and Dom0MiB the memory of dom0.
	FreeMiB, TotalMiB, Dom0MiB int
	// PVH is true if the CPU can run PVH guests, which need hardware virtualization and nested page tables.
	PVH bool
	// Disks is true if the dom0 kernel can serve disks to guests.
	Disks bool
}

// privileged is the device through which dom0 sends hypercalls to Xen.
const privileged = "/proc/xen/privcmd"

// Host queries Xen for information about this host. The error explains what the host lacks.
func (r *Runner) Host(ctx context.Context) (Info, error) {
	text, err := r.xl(ctx, "info")
	if err != nil {
		if _, none := os.Stat(privileged); none != nil {
			err = fmt.Errorf(
				"this system is not a Xen dom0 (%w): boot the server with Xen, and load the module xen-privcmd", none)
		}
		return Info{}, fmt.Errorf("ask Xen: %w", err)
	}
	info, err := parseInfo(text)
	if err != nil {
		return info, err
	}
	info.Disks = hasBlkback()
	list, err := r.domains(ctx)
	for _, d := range list {
		if d.id == 0 {
			info.Dom0MiB = d.memoryMiB
		}
	}
	return info, err
}

// parseInfo parses the output of `xl info`, which has one "NAME : VALUE" per line.
func parseInfo(text string) (i Info, err error) {
	values := map[string]string{}
	for line := range strings.Lines(text) {
		if name, value, ok := strings.Cut(line, ":"); ok {
			values[strings.TrimSpace(name)] = strings.TrimSpace(value)
		}
	}
	if values["xen_major"] == "" {
		return i, fmt.Errorf("the output of xl info has no xen_major: %.200q", text)
	}
	i.Version = values["xen_major"] + "." + values["xen_minor"] + values["xen_extra"]
	for name, to := range map[string]*int{"free_memory": &i.FreeMiB, "total_memory": &i.TotalMiB} {
		if *to, err = strconv.Atoi(values[name]); err != nil {
			return i, fmt.Errorf("xl info, %s: %w", name, err)
		}
	}
	features := strings.Fields(values["virt_caps"])
	i.PVH = slices.Contains(features, "hvm") && slices.Contains(features, "hap")
	return i, nil
}

// Probe returns this host's capabilities: the Xen version, the expected switchover time and the free memory.
func (r *Runner) Probe(ctx context.Context) (vm.Capabilities, error) {
	info, err := r.Host(ctx)
	if err != nil {
		return vm.Capabilities{}, err
	}
	return vm.Capabilities{
		XenVersion:   info.Version,
		SwitchoverMs: int(r.speed.switchover().Milliseconds()),
		FreeMiB:      info.FreeMiB,
	}, nil
}

// Missing extends vm.Store.Missing with the requirements of Xen.
func (r *Runner) Missing(s vm.Spec) (list []string, hasDisks bool) {
	list, hasDisks = r.Store.Missing(s)
	if _, err := configuration(s, "", nil); err != nil {
		list = append(list, err.Error())
	}
	return append(list, missingForDisks(s)...), hasDisks
}

// IsDom0 reports whether this system is Xen's control domain. A caller that checked only for QEMU processes there
// would mistake a host with running domains for an empty host.
func IsDom0() bool {
	rights, err := os.ReadFile("/proc/xen/capabilities")
	return err == nil && strings.Contains(string(rights), "control_d")
}
