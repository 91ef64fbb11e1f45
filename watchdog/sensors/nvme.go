package sensors

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"path/filepath"

	"bumpless/watchdog/health"
)

// nvme is a Source that reads the SMART log page of each NVMe disk.
type nvme struct{ root }

func (n *nvme) Name() string { return "nvme" }

func (n *nvme) Read(context.Context) (list []health.Observation, err error) {
	disks := n.glob("dev/nvme[0-9]")
	disks = append(disks, n.glob("dev/nvme[0-9][0-9]")...)
	if len(disks) == 0 {
		return nil, absent("no NVMe disk")
	}
	var failed error
	for _, path := range disks {
		b, err := page(path, askNVMe)
		if err != nil {
			failed = errors.Join(failed, err)
			continue
		}
		list = append(list, parseNVMe(filepath.Base(path), b).observations()...)
	}
	return list, failed
}

// Bits of the Critical Warning field in the NVMe SMART log.
const (
	nvmeSpareLow    = 1 << 0
	nvmeTemperature = 1 << 1
	nvmeUnreliable  = 1 << 2
	nvmeReadOnly    = 1 << 3
	nvmeCacheBackup = 1 << 4
)

// nvmeLog holds the relevant fields of the SMART / Health Information log page (NVMe base specification, log page
// 02h). It omits the number of error log entries, which also grows on healthy disks.
type nvmeLog struct {
	disk        string
	warning     byte
	spare, used byte // in %
	spareLimit  byte // in %
	mediaErrors uint64
}

// parseNVMe reads a page of 512 bytes.
func parseNVMe(disk string, b []byte) nvmeLog {
	l := nvmeLog{
		disk:        disk,
		warning:     b[0],
		spare:       b[3],
		spareLimit:  b[4],
		used:        b[5],
		mediaErrors: binary.LittleEndian.Uint64(b[160:]),
	}
	if binary.LittleEndian.Uint64(b[168:]) != 0 { // the counter has 16 bytes
		l.mediaErrors = 1<<64 - 1
	}
	return l
}

// worn reports whether the disk has reached its rated life without other faults. Some disks then report "unreliable"
// (smartmontools, issue 537).
func (l nvmeLog) worn() bool {
	return l.used >= 100 && l.mediaErrors == 0 && l.spare > l.spareLimit
}

func (l nvmeLog) observations() []health.Observation {
	damage, warning := "", ""
	note := func(bit byte, text *string, what string) {
		if l.warning&bit != 0 {
			*text = join(*text, what)
		}
	}
	note(nvmeReadOnly, &damage, "the disk is read-only")
	if !l.worn() {
		note(nvmeUnreliable, &damage, "the disk reports degraded reliability")
	}
	spare := fmt.Sprintf("%d %% spare blocks are left", l.spare)
	if l.mediaErrors > 0 {
		note(nvmeSpareLow, &damage, fmt.Sprintf("%s, and data could not be read", spare))
	}
	note(nvmeSpareLow, &warning, spare)
	note(nvmeTemperature, &warning, "the disk is too hot or too cold")
	note(nvmeCacheBackup, &warning, "the disk's cache backup has failed")
	return []health.Observation{
		condition("nvme_damage", l.disk, damage),
		condition("nvme_warning", l.disk, warning),
		{Rule: "nvme_used", Component: l.disk, Value: float64(l.used)},
		{Rule: "nvme_media_errors", Component: l.disk, Value: float64(l.mediaErrors)},
	}
}

// condition returns a boolean observation. Its value is 1 if text describes a fault, and 0 if text is empty.
func condition(rule, component, text string) health.Observation {
	o := health.Observation{Rule: rule, Component: component, Text: text, DisplayValue: cmp.Or(text, "fine")}
	if text != "" {
		o.Value = 1
	}
	return o
}

func join(list, more string) string {
	if list == "" {
		return more
	}
	return list + "; " + more
}
