package system

import (
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// services of the kernel that no hardware asks for.
var services = []string{"bridge", "tun", "vhost_net", "veth", "8021q", "hsr", "nf_tables", "vfat", "nls_cp437", "nls_ascii", "ipmi_devintf", "vfio_pci", "vfio_iommu_type1", "evdev"}

// loadDrivers loads the drivers of the hardware that is there.
func loadDrivers(log *slog.Logger) {
	names := append(hardware("/sys/devices"), services...)
	// -a goes on behind what it does not find; most hardware needs no driver of ours.
	if err := command("", "modprobe", append([]string{"-a", "-b", "-q"}, names...)...); err != nil {
		log.Debug("drivers", "error", err)
	}
}

// hardware lists how devices ask for their drivers (modalias).
func hardware(dir string) (list []string) {
	_ = filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.Name() != "modalias" {
			return nil // a device may go away
		}
		if b, err := os.ReadFile(path); err == nil {
			if name := strings.TrimSpace(string(b)); name != "" {
				list = append(list, name)
			}
		}
		return nil
	})
	slices.Sort(list)
	return slices.Compact(list)
}
