package main

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"

	"bumpless/appliance/testbed/protection"
)

// An emulated guest would take minutes to fill gigabytes. So its kernel uses only kernelMiB, and this program writes
// the rest of its RAM through QEMU's memory file. QEMU does not notice these writes, so they must precede any standby.

// fill writes distinct pages that compress to a half into the guest's unused RAM.
func fill(qemu process, guestMiB int) error {
	return eachMiB(qemu, guestMiB, func(ram *os.File, at int64, content []byte) error {
		_, err := ram.WriteAt(content, at)
		return err
	})
}

// checkFill returns an error unless the guest's RAM holds what fill has written.
func checkFill(qemu process, guestMiB int) error {
	got := make([]byte, 1<<20)
	return eachMiB(qemu, guestMiB, func(ram *os.File, at int64, content []byte) error {
		if _, err := ram.ReadAt(got, at); err != nil {
			return err
		}
		if !bytes.Equal(got, content) {
			return fmt.Errorf("the guest's memory is corrupt in MiB %d", at>>20)
		}
		return nil
	})
}

// eachMiB calls visit with the offset and the content of each MiB of the guest's unused RAM.
func eachMiB(qemu process, guestMiB int, visit func(ram *os.File, at int64, content []byte) error) error {
	ram, err := openRAM(qemu)
	if err != nil {
		return err
	}
	defer ram.Close()
	// The firmware keeps its tables at the end of the RAM below 4 GiB. A q35 machine has 2 GiB there if not all fits.
	lowMiB := guestMiB
	if guestMiB >= 2816 {
		lowMiB = 2048
	}
	content, random := make([]byte, 1<<20), rand.NewPCG(1, 1)
	for m := kernelMiB; m < guestMiB; m++ {
		if m >= lowMiB-8 && m < lowMiB {
			continue
		}
		for page := 0; page < len(content); page += protection.PageSize {
			for at := page; at < page+protection.PageSize/2; at += 8 {
				binary.LittleEndian.PutUint64(content[at:], random.Uint64())
			}
		}
		if err := visit(ram, int64(m)<<20, content); err != nil {
			return err
		}
	}
	return nil
}

func openRAM(qemu process) (*os.File, error) {
	files, _ := filepath.Glob(qemu.file("fd/*")) // the pattern is valid
	for _, path := range files {
		if name, err := os.Readlink(path); err == nil && strings.Contains(name, "memory-backend-memfd") {
			return os.OpenFile(path, os.O_RDWR, 0)
		}
	}
	return nil, fmt.Errorf("QEMU (process %d) has no memory file", qemu.pid)
}
