package sensors

import (
	"errors"
	"fmt"
	"io"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// pageSize is the size of a disk's SMART data in bytes.
const pageSize = 512

// diskTimeoutMs is the timeout of a command to a disk. The kernel resets a disk that takes longer.
const diskTimeoutMs = 2000

// page returns a disk's SMART data. It calls ask on a device, and reads the content of a regular file (a fixture).
func page(path string, ask func(fd uintptr, into []byte) error) ([]byte, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	b := make([]byte, pageSize)
	if info.Mode().IsRegular() {
		_, err = io.ReadFull(f, b)
	} else {
		err = ask(f.Fd(), b)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return b, nil
}

// nvmeAdmin is struct nvme_admin_cmd (linux/nvme_ioctl.h).
type nvmeAdmin struct {
	opcode, flags         uint8
	_                     uint16
	namespace, cdw2, cdw3 uint32
	metadata              uint64
	// address is not a uintptr, so that the runtime keeps the buffer valid.
	address                                         unsafe.Pointer
	metadataLength, length                          uint32
	cdw10, cdw11, cdw12, cdw13, cdw14, cdw15, waits uint32
	result                                          uint32
}

const (
	nvmeAdminIoctl    = 0xC0484E41 // NVME_IOCTL_ADMIN_CMD
	nvmeGetLogPage    = 0x02
	nvmeAllNamespaces = 0xffffffff // the controller, not one namespace
	nvmeSMARTLog      = 0x02
)

// askNVMe reads the SMART log page of an NVMe disk (NVMe base specification, Get Log Page).
func askNVMe(fd uintptr, into []byte) error {
	c := nvmeAdmin{
		opcode:    nvmeGetLogPage,
		namespace: nvmeAllNamespaces,
		address:   unsafe.Pointer(&into[0]),
		length:    pageSize,
		cdw10:     nvmeSMARTLog | (pageSize/4-1)<<16,
		waits:     diskTimeoutMs,
	}
	status, _, errno := unix.Syscall(unix.SYS_IOCTL, fd, nvmeAdminIoctl, uintptr(unsafe.Pointer(&c)))
	switch {
	case errno != 0:
		return fmt.Errorf("ask for the SMART log: %w", errno)
	case status != 0:
		return fmt.Errorf("ask for the SMART log: NVMe status %#x", status)
	}
	return nil
}

// sgIO is struct sg_io_hdr (scsi/sg.h).
type sgIO struct {
	interfaceID, direction     int32
	commandLength, senseLength uint8
	iovecs                     uint16
	length                     uint32
	data, command, sense       unsafe.Pointer // not uintptr, so that the runtime keeps the buffers valid
	waits, flags               uint32
	packID                     int32
	_                          int32
	user                       uintptr
	status, masked, message    uint8
	senseWritten               uint8
	host, driver               uint16
	residual                   int32
	duration, info             uint32
}

const (
	sgIoctl      = 0x2285 // SG_IO
	sgNoData     = -1
	sgFromDevice = -3
)

// Subcommands of the ATA command SMART (ACS-3, 7.48). READ THRESHOLDS is obsolete, but nearly all disks support it.
const (
	smartReadData       = 0xd0
	smartReadThresholds = 0xd1
	smartReturnStatus   = 0xda
)

// errNoSMART means that a disk is not a SATA disk, or has SMART disabled.
var errNoSMART = errors.New("no SMART data")

// sendSMART sends a SMART subcommand by ATA PASS-THROUGH (16) (SAT-4, 12.2.3). It reads one page into data. If data is
// nil, it requests the disk's registers instead, which arrive in the sense data.
func sendSMART(fd uintptr, subcommand byte, data []byte) (h sgIO, sense []byte, err error) {
	const nonData, pioIn, returnRegisters, oneSectorIn = 3 << 1, 4 << 1, 0x20, 0x0e
	command := [16]byte{0x85, nonData, returnRegisters, 0, subcommand, 0, 0, 0, 0, 0, 0x4f, 0, 0xc2, 0, 0xb0, 0}
	sense = make([]byte, 32)
	h = sgIO{
		interfaceID:   'S',
		direction:     sgNoData,
		commandLength: uint8(len(command)),
		senseLength:   uint8(len(sense)),
		waits:         diskTimeoutMs,
		command:       unsafe.Pointer(&command[0]),
		sense:         unsafe.Pointer(&sense[0]),
	}
	if data != nil {
		command[1], command[2], command[6] = pioIn, oneSectorIn, 1
		h.direction, h.length, h.data = sgFromDevice, pageSize, unsafe.Pointer(&data[0])
	}
	_, _, errno := unix.Syscall(unix.SYS_IOCTL, fd, sgIoctl, uintptr(unsafe.Pointer(&h)))
	switch {
	case errno == unix.ENOTTY || errno == unix.EINVAL:
		return h, nil, errNoSMART
	case errno != 0:
		return h, nil, fmt.Errorf("read SMART data: %w", errno)
	}
	return h, sense[:min(int(h.senseWritten), len(sense))], nil
}

func readSMARTPage(fd uintptr, subcommand byte, into []byte) error {
	h, _, err := sendSMART(fd, subcommand, into)
	switch {
	case err != nil:
		return err
	case h.status != 0:
		return errNoSMART
	case h.host != 0:
		return fmt.Errorf("read SMART data: the controller reports %#x", h.host)
	}
	return nil
}

// predictsFailure reports whether the disk's SMART self-assessment is FAILED. It returns false if an adapter between
// the host and the disk does not pass that result on. The SMART attributes and their thresholds then decide.
func predictsFailure(fd uintptr) bool {
	_, sense, err := sendSMART(fd, smartReturnStatus, nil)
	return err == nil && thresholdExceeded(sense)
}

// thresholdExceeded reports whether the sense data of SMART RETURN STATUS has the registers LBA mid and LBA high set to
// F4h and 2Ch. It accepts the descriptor format and the fixed format (SAT-4, 12.2.2.6 and 12.2.2.7).
func thresholdExceeded(sense []byte) bool {
	const fixedFormat, descriptorFormat, ataStatusReturn = 0x70, 0x72, 9
	switch {
	case len(sense) >= 22 && sense[0]&0x7f == descriptorFormat && sense[8] == ataStatusReturn:
		return sense[17] == 0xf4 && sense[19] == 0x2c
	case len(sense) >= 12 && sense[0]&0x7f == fixedFormat:
		return sense[10] == 0xf4 && sense[11] == 0x2c
	}
	return false
}
