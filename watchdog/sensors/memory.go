package sensors

import (
	"cmp"
	"context"
	"os"
	"path/filepath"

	"github.com/prometheus/procfs"

	"bumpless/watchdog/health"
)

// memory is a Source for the memory errors that the kernel's EDAC drivers count
// (Documentation/ABI/testing/sysfs-devices-edac).
type memory struct{ root }

func (m *memory) Name() string { return "memory" }

func (m *memory) Read(context.Context) (list []health.Observation, err error) {
	for _, mc := range m.glob("sys/devices/system/edac/mc/mc[0-9]*") {
		name := filepath.Base(mc)
		if n, ok := number(mc, "ue_count"); ok {
			list = append(list, health.Observation{Rule: "memory_uncorrected", Component: name, Value: n})
		}
		modules := append(glob(mc, "dimm[0-9]*"), glob(mc, "rank[0-9]*")...)
		if n, ok := number(mc, "ce_count"); ok && len(modules) == 0 {
			list = append(list, health.Observation{Rule: "memory_corrected", Component: name, Value: n})
		}
		for _, d := range modules {
			if n, ok := number(d, "dimm_ce_count"); ok {
				label := cmp.Or(text(d, "dimm_label"), filepath.Base(d))
				list = append(list, health.Observation{
					Rule:      "memory_corrected",
					Component: name + " " + label,
					Value:     n,
				})
			}
		}
	}
	if n := m.retired(); n > 0 {
		list = append(list, health.Observation{Rule: "memory_retired", Component: "memory", Value: n})
	}
	if len(list) == 0 {
		return nil, absent("the kernel has no EDAC driver for this memory controller, or the firmware hides errors")
	}
	return list, nil
}

// retired returns the number of pages that the kernel has taken out of use (HardwareCorrupted in /proc/meminfo). The
// count includes pages with corrected errors only.
func (m *memory) retired() float64 {
	fs, err := procfs.NewFS(m.path("proc"))
	if err != nil {
		return 0
	}
	info, err := fs.Meminfo()
	if err != nil || info.HardwareCorruptedBytes == nil {
		return 0
	}
	return float64(*info.HardwareCorruptedBytes) / float64(os.Getpagesize())
}
