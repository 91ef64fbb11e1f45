package system

import (
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// extraModules are the kernel modules that the appliance needs although no device's modalias requests them.
var extraModules = []string{"bridge", "tun", "vhost_net", "veth", "8021q", "hsr", "nf_tables", "nft_limit", "vfat",
	"nls_cp437", "nls_ascii", "ipmi_devintf", "vfio_pci", "vfio_iommu_type1", "evdev"}

// loadDrivers loads the kernel modules for the detected hardware, and extraModules.
func loadDrivers(log *slog.Logger) {
	names := append(modaliases("/sys/devices"), extraModules...)
	// With -a, modprobe continues after an unknown name. Most devices need no module from this image.
	if err := command("", "modprobe", append([]string{"-a", "-b", "-q"}, names...)...); err != nil {
		log.Debug("modprobe did not load all requested modules", "error", err)
	}
}

// modaliases returns the sorted modalias strings of all devices under dir. modprobe maps them to drivers.
func modaliases(dir string) (list []string) {
	_ = filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.Name() != "modalias" {
			return nil // ignore errors, because a device may disappear during the walk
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
