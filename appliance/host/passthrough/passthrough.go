// Package passthrough makes devices of this host ready for guests that have them for themselves: it
// makes virtual functions of network cards (SR-IOV), and gives the devices to the driver vfio-pci.
package passthrough

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// Driver that QEMU takes devices from.
const Driver = "vfio-pci"

const devices = "/sys/bus/pci/devices"

// Prepare the devices with these PCI addresses, as `lspci -D` writes them. Those that are ready stay as
// they are: a guest may have them. One that the host itself uses is refused. The error has a line for
// each device that is not ready; the others are.
func Prepare(addresses []string) error {
	err := makeFunctions(devices, addresses)
	for _, address := range addresses {
		if e := release(address); e != nil {
			err = errors.Join(err, fmt.Errorf("prepare device %s for guests: %w", address, e))
		}
	}
	return err
}

// release a device from the host's driver, to vfio-pci.
func release(address string) error {
	device := filepath.Join(devices, address)
	if driverOf(address) == Driver {
		return nil
	}
	if _, err := os.Stat(device); err != nil {
		return errors.New("there is no such device, and no card here has a virtual function of that address")
	}
	if use := usedBy(device); use != "" {
		return fmt.Errorf("the host itself uses it: %s", use)
	}
	if err := os.WriteFile(filepath.Join(device, "driver_override"), []byte(Driver), 0); err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(device, "driver/unbind"), []byte(address), 0); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	if err := os.WriteFile("/sys/bus/pci/drivers_probe", []byte(address), 0); err != nil {
		return err
	}
	if driverOf(address) != Driver {
		return fmt.Errorf("%s does not take it: is the IOMMU (VT-d, AMD-Vi) switched on in the firmware?", Driver)
	}
	return nil
}

// Lacks says what a device lacks to be given to a guest; "" for nothing.
func Lacks(address string) string {
	if driverOf(address) == Driver {
		return ""
	}
	if _, err := os.Stat(filepath.Join(devices, address)); err != nil {
		return fmt.Sprintf("device %s is not there: if it is a virtual function, `echo NUMBER >%s/CARD/sriov_numvfs` makes it", address, devices)
	}
	return fmt.Sprintf("device %s has not the driver %s: `driverctl set-override %s %s`", address, Driver, address, Driver)
}

// driverOf a device; "" for none.
func driverOf(address string) string {
	driver, err := os.Readlink(filepath.Join(devices, address, "driver"))
	if err != nil {
		return ""
	}
	return filepath.Base(driver)
}

// usedBy tells what of a device the host uses: a network port that is up, or a disk that is mounted or
// part of another one. "" for nothing.
func usedBy(device string) string {
	ports, _ := filepath.Glob(filepath.Join(device, "net/*/flags")) // the pattern is right
	for _, flags := range ports {
		b, _ := os.ReadFile(flags)
		if n, err := strconv.ParseUint(strings.TrimSpace(string(b)), 0, 32); err != nil || n&unix.IFF_UP != 0 {
			return "port " + filepath.Base(filepath.Dir(flags)) + " is up"
		}
	}
	disks, _ := filepath.Glob("/sys/block/*")
	for _, disk := range disks {
		at, err := os.Readlink(disk)
		if err != nil || !slices.Contains(strings.Split(at, "/"), filepath.Base(device)) {
			continue
		}
		// The kernel lets nobody else have a disk in use to itself (open(2), O_EXCL).
		fd, err := unix.Open("/dev/"+filepath.Base(disk), unix.O_RDONLY|unix.O_EXCL|unix.O_CLOEXEC, 0)
		if errors.Is(err, unix.EBUSY) {
			return "disk " + filepath.Base(disk) + " is in use"
		}
		if err == nil {
			unix.Close(fd)
		}
	}
	return ""
}
