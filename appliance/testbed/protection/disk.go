package protection

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
)

// Device is a disk that reads and writes complete blocks through an aligned buffer.
type Device interface {
	io.ReaderAt
	io.WriterAt
	// Sync returns when everything that was written has reached the medium.
	Sync() error
}

// Blocks detects corruption on a disk, as Pages does in memory. Each block holds its position, a sequence number and
// a checksum, and the expected sequence numbers are kept in memory. This detects a flushed write that was lost and
// a block that reverted to an older version.
type Blocks struct {
	device   Device
	buffer   []byte   // holds several blocks
	expected []uint64 // expected sequence number of each block
}

// BlockSize is the size of a disk block in bytes.
const BlockSize = PageSize

// diskPlace is a flag in the position field of every disk block, so that a block is never mistaken for a memory page.
const diskPlace = 1 << 63

// NewBlocks returns a Blocks for the first n blocks of a device. The buffer must be aligned as the device requires,
// and its length must be a multiple of BlockSize.
func NewBlocks(device Device, buffer []byte, n int) *Blocks {
	return &Blocks{device: device, buffer: buffer, expected: make([]uint64, n)}
}

// Len returns the number of blocks.
func (b *Blocks) Len() int { return len(b.expected) }

// Begin scans the disk after a boot. It keeps valid blocks from an earlier boot, and rewrites blank and corrupt ones.
// It returns how many blocks it wrote, and how many of them were corrupt.
func (b *Blocks) Begin() (written, corrupt int, err error) {
	blank := make([]byte, BlockSize)
	var fresh []int
	err = b.each(func(i int, block []byte) {
		sequence := binary.LittleEndian.Uint64(block[8:])
		switch {
		case bytes.Equal(block, blank):
			fresh = append(fresh, i)
		case isValid(block, diskPlace|uint64(i), sequence):
			b.expected[i] = sequence
		default:
			corrupt++
			fresh = append(fresh, i) // rewrite it, so that it is counted only once
		}
	})
	for _, i := range fresh {
		if err == nil {
			err = b.put(i)
		}
	}
	if err == nil {
		err = b.sync()
	}
	return len(fresh), corrupt, err
}

// Writes returns the number of writes in the disk's lifetime, across all boots. It is the sum of the blocks'
// sequence numbers.
func (b *Blocks) Writes() (n uint64) {
	for _, sequence := range b.expected {
		n += sequence
	}
	return n
}

// each reads every block and passes it to the callback.
func (b *Blocks) each(check func(i int, block []byte)) error {
	for i := 0; i < b.Len(); {
		n, err := b.read(i)
		if err != nil {
			return err
		}
		for at := range n {
			check(i+at, b.buffer[at*BlockSize:(at+1)*BlockSize])
		}
		i += n
	}
	return nil
}

// read fills the buffer with as many blocks as it holds, from block i on.
func (b *Blocks) read(i int) (n int, err error) {
	n = min(len(b.buffer)/BlockSize, b.Len()-i)
	if _, err := b.device.ReadAt(b.buffer[:n*BlockSize], int64(i)*BlockSize); err != nil {
		return 0, fmt.Errorf("read %d blocks from block %d on: %w", n, i, err)
	}
	return n, nil
}

// put writes block i with its next sequence number, and does not flush.
func (b *Blocks) put(i int) error {
	block := b.buffer[:BlockSize]
	stamp(block, diskPlace|uint64(i), b.expected[i]+1, BlockSize)
	if _, err := b.device.WriteAt(block, int64(i)*BlockSize); err != nil {
		return fmt.Errorf("write block %d: %w", i, err)
	}
	b.expected[i]++
	return nil
}

func (b *Blocks) sync() error {
	if err := b.device.Sync(); err != nil {
		return fmt.Errorf("flush the disk: %w", err)
	}
	return nil
}

// Write gives block i its next sequence number, writes it and flushes it.
func (b *Blocks) Write(i int) error {
	if err := b.put(i); err != nil {
		return err
	}
	return b.sync()
}

// Verify reads one buffer of blocks, starting at block i. It returns how many blocks it read, and how many of them
// differ from what was last written.
func (b *Blocks) Verify(i int) (n, corrupt int, err error) {
	if n, err = b.read(i); err != nil {
		return 0, 0, err
	}
	for at := range n {
		if !isValid(b.buffer[at*BlockSize:(at+1)*BlockSize], diskPlace|uint64(i+at), b.expected[i+at]) {
			corrupt++
		}
	}
	return n, corrupt, nil
}
