package faultdisk

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// mediumVariable is set in a drive's process, and names its medium.
const mediumVariable = "BUMPLESS_FAULTDISK_MEDIUM"

// Init runs a drive if this process was started as one, and then does not return. Call it first in main or TestMain.
func Init() {
	path := os.Getenv(mediumVariable)
	if path == "" {
		return
	}
	fmt.Fprintf(os.Stderr, "drive of %s: %v\n", path, runDrive(path))
	os.Exit(1)
}

// The parts of the FUSE protocol that a single file needs. See fuse(4) and <linux/fuse.h>, version 7.23.
const (
	opForget, opGetattr, opOpen, opRead, opWrite = 2, 3, 14, 15, 16
	opRelease, opFsync, opFlush, opInit          = 18, 20, 25, 26
	opInterrupt, opBatchForget                   = 36, 42

	inHeaderSize, outHeaderSize, writeInSize = 40, 16, 40
	initOutSize, attrOutSize, openOutSize    = 64, 104, 16

	maxWrite     = 128 << 10
	bigWrites    = 1 << 5 // FUSE_BIG_WRITES
	openDirectIO = 1      // FOPEN_DIRECT_IO: the kernel caches nothing

	fuseFD = 3
)

var native = binary.NativeEndian

// runDrive serves the kernel's requests one at a time. It reads faults from standard input, and exits when that ends.
func runDrive(path string) error {
	medium, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	info, err := medium.Stat()
	if err != nil {
		return err
	}
	d := &drive{medium: medium, cache: map[int64][]byte{}, early: oneInFour}
	d.fault.Store(&Fault{})
	go func() {
		for faults := json.NewDecoder(os.Stdin); ; {
			var f Fault
			if faults.Decode(&f) != nil {
				os.Exit(0)
			}
			d.fault.Store(&f)
		}
	}()
	for request := make([]byte, maxWrite+sectorSize); ; {
		n, err := unix.Read(fuseFD, request)
		if err == unix.EINTR || err == unix.ENOENT { // ENOENT: the kernel has withdrawn the request
			continue
		} else if err != nil {
			return err
		}
		op := native.Uint32(request[4:])
		if op == opForget || op == opBatchForget || op == opInterrupt {
			continue // these have no answer
		}
		body, errno := d.answer(op, request[inHeaderSize:n], info.Size())
		answer := native.AppendUint32(nil, uint32(outHeaderSize+len(body)))
		answer = native.AppendUint32(answer, -uint32(errno))
		answer = append(append(answer, request[8:16]...), body...)
		if _, err := unix.Write(fuseFD, answer); err != nil && err != unix.ENOENT {
			return err
		}
	}
}

// answer executes one FUSE request for a file of the given size.
func (d *drive) answer(op uint32, in []byte, size int64) (out []byte, errno unix.Errno) {
	var err error
	switch op {
	case opInit:
		out = make([]byte, initOutSize)
		native.PutUint32(out, 7)
		native.PutUint32(out[4:], 23)
		native.PutUint32(out[12:], bigWrites)
		native.PutUint32(out[20:], maxWrite)
	case opGetattr:
		out = make([]byte, attrOutSize)
		native.PutUint64(out, 3600) // seconds for which the kernel may cache the answer
		native.PutUint64(out[16:], 1)
		native.PutUint64(out[24:], uint64(size))
		native.PutUint32(out[76:], unix.S_IFREG|0o600)
		native.PutUint32(out[80:], 1)
	case opOpen:
		out = make([]byte, openOutSize)
		native.PutUint32(out[8:], openDirectIO)
	case opRead:
		at := int64(native.Uint64(in[8:]))
		out = make([]byte, max(0, min(int64(native.Uint32(in[16:])), size-at)))
		err = d.read(out, at)
	case opWrite:
		out = native.AppendUint64(nil, 0)
		native.PutUint32(out, uint32(len(in)-writeInSize))
		err = d.write(in[writeInSize:], int64(native.Uint64(in[8:])))
	case opFsync:
		err = d.flush()
	case opFlush, opRelease: // close(2) stores nothing
	default:
		return nil, unix.ENOSYS
	}
	if err != nil {
		return nil, unix.EIO
	}
	return out, 0
}
