package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Registers of Intel's 6300ESB watchdog (datasheet 300641, chapter 16).
const (
	esbDevice = "0x25ab" // PCI device ID (the vendor is Intel)

	esbTimer1 = 0x00 // memory-mapped; the second timer starts when the first expires
	esbTimer2 = 0x04
	esbReload = 0x0c // writing 0x80 and 0x86 here unlocks one write to these three registers

	esbLock    = 0x68 // in PCI configuration space
	esbEnabled = 1 << 1

	esbSecond = 1007 // one second, in ticks of 2^15 cycles at 33 MHz
)

// startWatchdog arms the watchdog to reset the machine after 2 s. It programs the registers itself, because the
// guest's kernel has no driver for the device.
func startWatchdog() error {
	device, err := findWatchdog()
	if err != nil {
		return err
	}
	if err := os.WriteFile(device+"/enable", []byte("1"), 0); err != nil {
		return err
	}
	memory, err := os.OpenFile(device+"/resource0", os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer memory.Close()
	registers, err := unix.Mmap(int(memory.Fd()), 0, os.Getpagesize(), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		return fmt.Errorf("map the watchdog's registers: %w", err)
	}
	write := func(register int, value uint32) {
		atomic.StoreUint32((*uint32)(unsafe.Pointer(&registers[register])), value)
	}
	for _, timer := range []int{esbTimer1, esbTimer2} {
		write(esbReload, 0x80)
		write(esbReload, 0x86)
		write(timer, esbSecond)
	}
	config, err := os.OpenFile(device+"/config", os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer config.Close()
	_, err = config.WriteAt([]byte{esbEnabled}, esbLock)
	return err
}

func findWatchdog() (string, error) {
	devices, err := filepath.Glob("/sys/bus/pci/devices/*")
	for _, d := range devices {
		if id, err := os.ReadFile(d + "/device"); err == nil && strings.TrimSpace(string(id)) == esbDevice {
			return d, nil
		}
	}
	return "", errors.Join(err, errors.New("this machine has no i6300esb watchdog"))
}
