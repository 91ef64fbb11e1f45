package diskmark

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"bumpless/appliance/vm"
)

// A block device cannot be set aside, and it exists before it has a mark. It may receive a copy only if all of it is
// zero. A zero start proves nothing: some formats keep their metadata at the end, and `wipefs` leaves the data.

// scanBytes is the size of one read of a blankScan.
const scanBytes = 1 << 20

// blankScan is the state of the search for data on a block device. A large device can take longer than one request.
type blankScan struct {
	at    int64 // offset of the next read
	found bool  // that read has returned data
}

// isBlockDevice is vm.IsDevice. Tests replace it, because only root can create a block device.
var isBlockDevice = vm.IsDevice

func (i Image) isDevice() bool {
	device, _ := isBlockDevice(i.Path) // an error means that it is none
	return device
}

// openUnused opens a block device for reading. With O_EXCL, that fails if the device is mounted, or is part of a volume
// group or a RAID array (open(2)).
func (i Image) openUnused() (*os.File, error) { return os.OpenFile(i.Path, os.O_RDONLY|os.O_EXCL, 0) }

// isZeroAt reports whether f has only zeros in the part that fits into buffer. The error is io.EOF at the end of f.
func isZeroAt(f *os.File, buffer []byte, offset int64) (bool, error) {
	n, err := f.ReadAt(buffer, offset)
	return bytes.Count(buffer[:n], []byte{0}) == n, err
}

// mayBeBlank reports whether the image is an unused block device that has no data at its start, or where the last scan
// has found some. a must be locked.
func (i Image) mayBeBlank(a *access) bool {
	if !i.isDevice() {
		return false
	}
	f, err := i.openUnused()
	if err != nil {
		return false
	}
	defer f.Close()
	buffer := make([]byte, scanBytes)
	for _, offset := range []int64{0, a.scan.at} {
		if zero, err := isZeroAt(f, buffer, offset); !zero || err != nil && !errors.Is(err, io.EOF) {
			return false
		}
	}
	return true
}

// scanDevice reads a block device up to its first data, which mayBeBlank then finds, or to its end. If ctx ends first,
// the next call continues. a must be locked, and is unlocked during the reads.
func (i Image) scanDevice(ctx context.Context, a *access) error {
	s := a.scan
	if s.found { // the device has been erased since
		s = blankScan{}
	}
	a.Unlock()
	defer func() { a.Lock(); a.scan = s }()
	f, err := os.Open(i.Path)
	if err != nil {
		return err
	}
	defer f.Close()
	for buffer := make([]byte, scanBytes); ; s.at += scanBytes {
		switch zero, err := isZeroAt(f, buffer, s.at); {
		case !zero:
			s.found = true
			return nil
		case errors.Is(err, io.EOF):
			s = blankScan{}
			return nil
		case err != nil || ctx.Err() != nil:
			return fmt.Errorf("check that block device %s is empty: stopped after %d MiB: %w", i.Path, s.at>>20,
				cmp.Or(err, context.Cause(ctx)))
		}
	}
}
