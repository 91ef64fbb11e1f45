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

// Blocks detects lost writes and corruption on a disk. It writes the blocks in ascending order and then starts again,
// across all boots. Each block holds its position, the number of the round that wrote it and a checksum. The number of
// writes thus determines the content of the whole disk, and a write that is missing before a later one is noticed.
type Blocks struct {
	device Device
	buffer []byte // holds several blocks
	n      int    // number of blocks
	writes uint64
}

// BlockSize is the size of a disk block in bytes.
const BlockSize = PageSize

// diskPlace is a flag in the position field of every disk block, so that a block is never mistaken for a memory page.
const diskPlace = 1 << 63

// NewBlocks returns a Blocks for the first n blocks of a device. The buffer must be aligned as the device requires,
// and its length must be a multiple of BlockSize.
func NewBlocks(device Device, buffer []byte, n int) *Blocks {
	return &Blocks{device: device, buffer: buffer, n: n}
}

// Len returns the number of blocks.
func (b *Blocks) Len() int { return b.n }

// Scan reads the whole disk and sets Writes to the number of the latest write on it. It returns the blocks that are
// damaged or lack an earlier write. It does not change the disk.
func (b *Blocks) Scan() (corrupt []int, err error) {
	rounds, err := b.rounds()
	if err != nil {
		return nil, err
	}
	b.writes = 0
	for i, round := range rounds {
		if round > 0 {
			b.writes = max(b.writes, uint64(round-1)*uint64(b.n)+uint64(i)+1)
		}
	}
	for i, round := range rounds {
		if round != b.round(i, b.writes) {
			corrupt = append(corrupt, i)
		}
	}
	return corrupt, nil
}

// Lacking returns the blocks that are damaged or lack one of the disk's first writes. It accepts later writes, so the
// disk may be in use.
func (b *Blocks) Lacking(writes uint64) (lacking []int, err error) {
	rounds, err := b.rounds()
	for i, round := range rounds {
		if round < b.round(i, writes) {
			lacking = append(lacking, i)
		}
	}
	return lacking, err
}

// Begin scans the disk after a boot, and returns the number of corrupt blocks. It repairs them, so that each is counted
// only once.
func (b *Blocks) Begin() (corrupt int, err error) {
	blocks, err := b.Scan()
	for _, i := range blocks {
		if err == nil {
			err = b.put(i, b.round(i, b.writes))
		}
	}
	if err == nil {
		err = b.sync()
	}
	return len(blocks), err
}

// Writes returns the number of writes in the disk's lifetime, across all boots.
func (b *Blocks) Writes() uint64 { return b.writes }

// round returns how often block i has been written after the given number of writes.
func (b *Blocks) round(i int, writes uint64) int64 {
	return int64((writes + uint64(b.n-1-i)) / uint64(b.n))
}

// rounds returns the result of roundOf for every block.
func (b *Blocks) rounds() ([]int64, error) {
	rounds := make([]int64, b.n)
	if err := b.each(func(i int, block []byte) { rounds[i] = roundOf(i, block) }); err != nil {
		return nil, err
	}
	return rounds, nil
}

var blank [BlockSize]byte

// roundOf returns the round that wrote block i, 0 if the block is blank, or -1 if it is damaged.
func roundOf(i int, block []byte) int64 {
	switch round := binary.LittleEndian.Uint64(block[8:]); {
	case isValid(block, diskPlace|uint64(i), round):
		return int64(round)
	case bytes.Equal(block, blank[:]):
		return 0
	}
	return -1
}

// IsBlock reports whether data begins with an intact block of a guest's disk, from any position.
func IsBlock(data []byte) bool {
	if len(data) < BlockSize {
		return false
	}
	place := binary.LittleEndian.Uint64(data)
	return place&diskPlace != 0 && isValid(data[:BlockSize], place, binary.LittleEndian.Uint64(data[8:]))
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

// put writes block i as the given round does, and does not flush.
func (b *Blocks) put(i int, round int64) error {
	block := b.buffer[:BlockSize]
	if clear(block); round > 0 {
		stamp(block, diskPlace|uint64(i), uint64(round), BlockSize)
	}
	if _, err := b.device.WriteAt(block, int64(i)*BlockSize); err != nil {
		return fmt.Errorf("write block %d: %w", i, err)
	}
	return nil
}

func (b *Blocks) sync() error {
	if err := b.device.Sync(); err != nil {
		return fmt.Errorf("flush the disk: %w", err)
	}
	return nil
}

// Write writes the next block and flushes it. After an error the block has its old or its new content, and the next
// call repeats the write.
func (b *Blocks) Write() error {
	i := int(b.writes % uint64(b.n))
	if err := b.put(i, b.round(i, b.writes+1)); err != nil {
		return err
	}
	if err := b.sync(); err != nil {
		return err
	}
	b.writes++
	return nil
}

// Verify reads one buffer of blocks, starting at block i. It returns how many blocks it read, and how many of them
// differ from what was last written.
func (b *Blocks) Verify(i int) (n, corrupt int, err error) {
	if n, err = b.read(i); err != nil {
		return 0, 0, err
	}
	for at := range n {
		if roundOf(i+at, b.buffer[at*BlockSize:(at+1)*BlockSize]) != b.round(i+at, b.writes) {
			corrupt++
		}
	}
	return n, corrupt, nil
}
