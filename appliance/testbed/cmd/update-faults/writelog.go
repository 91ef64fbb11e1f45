package main

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
)

// The log format of QEMU's block driver blklogwrites. It is the same as in the kernel's dm-log-writes
// (drivers/md/dm-log-writes.c): a superblock, then for each write a header of one sector
// and its data. All numbers are little-endian.
const (
	logMagic   = 0x6a736677736872
	flagFlush  = 1
	flagFUA    = 2
	flagNoData = 4 // a discard
	logSector  = 512
	maxWrite   = 64 << 20
)

// write is one write request that a device has received.
type write struct {
	at    int64 // on the disk, in bytes
	size  int64
	data  int64 // offset of its data in the write log
	flush bool  // all earlier writes are durable
	fua   bool  // this write is durable (force unit access)
}

// readWrites parses a write log and returns its writes.
func readWrites(path string) (list []write, err error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	header := make([]byte, logSector)
	if _, err := f.ReadAt(header, 0); err != nil || binary.LittleEndian.Uint64(header) != logMagic {
		return nil, fmt.Errorf("%s is not a write log: %w", path, err)
	}
	for at := int64(logSector); ; {
		_, err := f.ReadAt(header, at)
		if errors.Is(err, io.EOF) {
			return list, nil
		}
		if err != nil {
			return nil, err
		}
		sectors, flags := int64(binary.LittleEndian.Uint64(header[8:])), binary.LittleEndian.Uint64(header[16:])
		w := write{
			at:    int64(binary.LittleEndian.Uint64(header)) * logSector,
			size:  sectors * logSector,
			data:  at + logSector,
			flush: flags&flagFlush != 0,
			fua:   flags&flagFUA != 0,
		}
		if sectors < 0 || w.size > maxWrite || w.at < 0 {
			return nil, fmt.Errorf("%s: byte %d: a write of %d sectors at %d", path, at, sectors, w.at)
		}
		at += logSector
		if flags&flagNoData == 0 {
			at += w.size
			list = append(list, w)
		}
	}
}

// replay applies the writes to disk, reading their data from log.
func replay(disk io.WriterAt, log io.ReaderAt, writes ...write) error {
	var buffer []byte
	for _, w := range writes {
		if int64(len(buffer)) < w.size {
			buffer = make([]byte, w.size)
		}
		if _, err := log.ReadAt(buffer[:w.size], w.data); err != nil {
			return fmt.Errorf("read the log of writes: %w", err)
		}
		if _, err := disk.WriteAt(buffer[:w.size], w.at); err != nil {
			return err
		}
	}
	return nil
}
