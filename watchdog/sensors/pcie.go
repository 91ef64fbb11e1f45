package sensors

import (
	"context"
	"path/filepath"
	"strconv"
	"strings"

	"bumpless/watchdog/health"
)

// pcie is a Source for the PCIe errors and lane counts of disks and network cards
// (Documentation/ABI/testing/sysfs-bus-pci-devices-aer_stats).
type pcie struct {
	root
	lanes map[string]float64 // the highest lane count seen for each device
}

func (p *pcie) Name() string { return "pcie" }

// The PCI device classes whose failure stops guests (PCI Code and ID Assignment, 1).
const (
	classStorage = "0x01"
	classNetwork = "0x02"
)

func (p *pcie) Read(context.Context) (list []health.Observation, err error) {
	if p.lanes == nil {
		p.lanes = map[string]float64{}
	}
	for _, dir := range p.glob("sys/bus/pci/devices/*") {
		class := text(dir, "class")
		if !strings.HasPrefix(class, classStorage) && !strings.HasPrefix(class, classNetwork) {
			continue
		}
		name := pciName(dir)
		nonfatal, known := aerTotal(text(dir, "aer_dev_nonfatal"))
		if fatal, ok := aerTotal(text(dir, "aer_dev_fatal")); known && ok {
			list = append(list, health.Observation{Rule: "pcie_errors", Component: name, Value: nonfatal + fatal})
		}
		if lanes, ok := number(dir, "current_link_width"); ok && lanes > 0 {
			p.lanes[dir] = max(p.lanes[dir], lanes)
			list = append(list, health.Observation{Rule: "pcie_lanes", Component: name, Value: p.lanes[dir] - lanes})
		}
	}
	if len(list) == 0 {
		return nil, absent("no disk or network card on PCIe")
	}
	return list, nil
}

// pciName returns the device's PCI address and kernel name, such as "0000:01:00.0 nvme0".
func pciName(dir string) string {
	name := filepath.Base(dir)
	for _, kind := range []string{"net/*", "nvme/nvme*"} {
		if found := glob(dir, kind); len(found) > 0 {
			return name + " " + filepath.Base(found[0])
		}
	}
	return name
}

// aerTotal returns the total from a device's AER statistics, which is in a line such as "TOTAL_ERR_NONFATAL 0".
func aerTotal(statistics string) (float64, bool) {
	for line := range strings.Lines(statistics) {
		if name, count, ok := strings.Cut(strings.TrimSpace(line), " "); ok && strings.HasPrefix(name, "TOTAL_ERR") {
			n, err := strconv.ParseFloat(count, 64)
			return n, err == nil
		}
	}
	return 0, false
}
