// Package passthrough prepares this host's PCI devices for exclusive use by guests. It creates virtual functions of
// network cards (SR-IOV), and binds the devices to the driver vfio-pci.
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

// Driver is the kernel driver that a device must be bound to before QEMU can use it.
const Driver = "vfio-pci"

const devices = "/sys/bus/pci/devices"

// Prepare binds the devices with these PCI addresses (as printed by `lspci -D`) to vfio-pci. It does not touch devices
// that are already bound, since a guest may be using them, and it refuses devices that the host uses. The error has
// one line for each device that failed. All other devices are ready.
func Prepare(addresses []string) error {
	err := makeFunctions(devices, addresses)
	for _, address := range addresses {
		if e := bindVFIO(address); e != nil {
			err = errors.Join(err, fmt.Errorf("prepare device %s for guests: %w", address, e))
		}
	}
	return err
}

// bindVFIO unbinds a device from its host driver and binds it to vfio-pci.
func bindVFIO(address string) error {
	device := filepath.Join(devices, address)
	if driverOf(address) == Driver {
		return nil
	}
	if _, err := os.Stat(device); err != nil {
		return errors.New("there is no such device, and no card on this host has a virtual function at that address")
	}
	if use := usedBy(device); use != "" {
		return fmt.Errorf("the host itself uses it: %s", use)
	}
	if err := os.WriteFile(filepath.Join(device, "driver_override"), []byte(Driver), 0); err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(device, "driver/unbind"), []byte(address), 0); err != nil &&
		!errors.Is(err, os.ErrNotExist) {
		return err
	}
	if err := os.WriteFile("/sys/bus/pci/drivers_probe", []byte(address), 0); err != nil {
		return err
	}
	if driverOf(address) != Driver {
		return fmt.Errorf("%s did not bind to the device: is the IOMMU (VT-d, AMD-Vi) switched on in the firmware?",
			Driver)
	}
	return nil
}

// Lacks returns the reason why a device cannot be passed through to a guest, or "" if it can.
func Lacks(address string) string {
	if driverOf(address) == Driver {
		return ""
	}
	if _, err := os.Stat(filepath.Join(devices, address)); err != nil {
		return fmt.Sprintf(
			"device %s does not exist: if it is a virtual function, create it with `echo NUMBER >%s/CARD/sriov_numvfs`",
			address, devices)
	}
	return fmt.Sprintf("device %s is not bound to the driver %s: run `driverctl set-override %s %s`", address, Driver,
		address, Driver)
}

// driverOf returns the name of the driver that a device is bound to, or "" if there is none.
func driverOf(address string) string {
	driver, err := os.Readlink(filepath.Join(devices, address, "driver"))
	if err != nil {
		return ""
	}
	return filepath.Base(driver)
}

// usedBy describes how the host uses a device, or returns "" if it does not. A device is in use if it has a network
// port that is up, or a disk that is mounted or belongs to another block device.
func usedBy(device string) string {
	ports, _ := filepath.Glob(filepath.Join(device, "net/*/flags")) // the pattern is valid, so Glob cannot fail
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
		// An exclusive open of a block device fails with EBUSY if the device is in use (open(2), O_EXCL).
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
