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

// Info is what Xen says of this host.
type Info struct {
	Version string // such as 4.17.7
	// FreeMiB of TotalMiB can be given to guests now. Dom0MiB belong to this system.
	FreeMiB, TotalMiB, Dom0MiB int
	// PVH: the CPU can run guests of this type, by its virtualization and nested page tables.
	PVH bool
	// Disks: dom0's kernel can give them to guests.
	Disks bool
}

// privileged is the file through which dom0 speaks to Xen.
const privileged = "/proc/xen/privcmd"

// Host asks Xen. An error says what this host lacks.
func (r *Runner) Host(ctx context.Context) (Info, error) {
	text, err := r.xl(ctx, "info")
	if err != nil {
		if _, none := os.Stat(privileged); none != nil {
			err = fmt.Errorf("this system is no dom0 of Xen (%w): boot the server with Xen, and load the module xen-privcmd", none)
		}
		return Info{}, fmt.Errorf("ask Xen: %w", err)
	}
	info, err := parseInfo(text)
	if err != nil {
		return info, err
	}
	info.Disks = givesDisks()
	list, err := r.domains(ctx)
	for _, d := range list {
		if d.id == 0 {
			info.Dom0MiB = d.memoryMiB
		}
	}
	return info, err
}

// parseInfo reads what `xl info` prints: NAME : VALUE a line.
func parseInfo(text string) (i Info, err error) {
	values := map[string]string{}
	for line := range strings.Lines(text) {
		if name, value, ok := strings.Cut(line, ":"); ok {
			values[strings.TrimSpace(name)] = strings.TrimSpace(value)
		}
	}
	if values["xen_major"] == "" {
		return i, fmt.Errorf("xl info names no xen_major: %.200q", text)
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

// Probe says what this host can take.
func (r *Runner) Probe(ctx context.Context) (vm.Capabilities, error) {
	info, err := r.Host(ctx)
	if err != nil {
		return vm.Capabilities{}, err
	}
	return vm.Capabilities{XenVersion: info.Version, SwitchoverMs: int(r.speed.switchover().Milliseconds()), FreeMiB: info.FreeMiB}, nil
}

// Missing lists what this host lacks to run the guest, see vm.Store.
func (r *Runner) Missing(s vm.Spec) (list []string, hasDisks bool) {
	list, hasDisks = r.Store.Missing(s)
	if _, err := configuration(s, "", nil); err != nil {
		list = append(list, err.Error())
	}
	return append(list, missingForDisks(s)...), hasDisks
}

// IsDom0 tells whether this system is the one that controls Xen. Whoever looked there for QEMU's
// guests only would take a host full of domains for an empty one.
func IsDom0() bool {
	rights, err := os.ReadFile("/proc/xen/capabilities")
	return err == nil && strings.Contains(string(rights), "control_d")
}
