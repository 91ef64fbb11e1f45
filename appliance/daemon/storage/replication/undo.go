package replication

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"

	"bumpless/appliance/host/atomicfile"
	"bumpless/migrate/nbd"
)

// undoLog is a file with the blocks that a resynchronisation has overwritten in a consistent replica. The blocks
// arrive in no particular order, so the replica is consistent only when all have arrived, or when the log has been
// rolled back. One log covers all disks of a guest, so that its removal commits them together.
//
// The file is a sequence of entries: an undoHeader, followed by the data unless it contains only zeros. An entry is
// on the medium before its blocks are overwritten, so a damaged entry at the end can be ignored.
type undoLog struct {
	mu   sync.Mutex
	file *os.File
	end  int64 // offset after the last entry
}

// undoHeader begins an entry of an undoLog. Its encoding is big-endian.
type undoHeader struct {
	Sum    uint32 // CRC-32 of the rest of the entry
	Magic  uint32 // undoMagic
	Image  uint32 // see imageKey
	Offset uint64 // in the disk, in bytes
	Length uint32 // in bytes, at most chunkBytes
	Stored uint32 // Length, or 0 for zeros
}

const (
	undoMagic       = 0x756e6401 // "und", and the format's version
	undoHeaderBytes = 28
	// maxTorn is the most that a power cut can damage at the end of an undoLog, in bytes: one entry for each request
	// that a link can have in progress.
	maxTorn = 128 * (undoHeaderBytes + chunkBytes)
)

// imageKey identifies an image in an undoLog. A disk's position can change while the log exists.
func imageKey(path string) uint32 { return crc32.ChecksumIEEE([]byte(path)) }

// errDamagedEntry means that an undoLog has no valid entry at a position.
var errDamagedEntry = errors.New("damaged entry")

// readUndoEntry reads one entry. data is empty for zeros.
func readUndoEntry(in io.Reader) (h undoHeader, data []byte, err error) {
	cut := func(err error) error {
		if err == io.EOF || err == io.ErrUnexpectedEOF {
			return errDamagedEntry
		}
		return err
	}
	var head [undoHeaderBytes]byte
	if _, err := io.ReadFull(in, head[:]); err != nil {
		return h, nil, cut(err)
	}
	if _, err := binary.Decode(head[:], binary.BigEndian, &h); err != nil {
		return h, nil, err
	}
	if h.Magic != undoMagic || h.Length > chunkBytes || h.Stored != 0 && h.Stored != h.Length {
		return h, nil, errDamagedEntry
	}
	data = make([]byte, h.Stored)
	if _, err := io.ReadFull(in, data); err != nil {
		return h, nil, cut(err)
	}
	if crc32.Update(crc32.ChecksumIEEE(head[4:]), crc32.IEEETable, data) != h.Sum {
		return h, nil, errDamagedEntry
	}
	return h, data, nil
}

// openUndo opens or creates an undoLog. It returns the offset of each entry.
func openUndo(path string) (u *undoLog, entries []int64, err error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR|syscall.O_NOFOLLOW, 0o600)
	if err != nil {
		return nil, nil, err
	}
	u = &undoLog{file: f}
	for in := bufio.NewReaderSize(f, 1<<20); err == nil; {
		var data []byte
		if _, data, err = readUndoEntry(in); err == nil {
			entries, u.end = append(entries, u.end), u.end+undoHeaderBytes+int64(len(data))
		}
	}
	if size, _ := f.Seek(0, io.SeekEnd); errors.Is(err, errDamagedEntry) && size-u.end <= maxTorn {
		err = errors.Join(f.Truncate(u.end), atomicfile.SyncDir(filepath.Dir(path)))
	}
	if err != nil {
		f.Close()
		return nil, nil, fmt.Errorf("read %s at offset %d: %w", path, u.end, err)
	}
	return u, entries, nil
}

func (u *undoLog) close() { _ = u.file.Close() } // save has flushed every entry

// save durably appends the current content of a range of an image. It skips blocks that cannot be read, because their
// content is lost already.
func (u *undoLog) save(ctx context.Context, key uint32, image reader, e extent) error {
	for _, piece := range e.split(chunkBytes) {
		data, err := image.ReadAt(ctx, piece.offset, uint32(piece.length))
		switch {
		case err == nil:
			err = errors.Join(u.append(key, piece.offset, data), u.file.Sync())
		case isErrno(err) && piece.length <= blockBytes:
			err = nil
		case isErrno(err):
			err = nil
			for _, block := range piece.split(blockBytes) {
				err = errors.Join(err, u.save(ctx, key, image, block))
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (u *undoLog) append(key uint32, offset uint64, data []byte) error {
	h := undoHeader{Magic: undoMagic, Image: key, Offset: offset, Length: uint32(len(data))}
	if isZero(data) {
		data = nil
	}
	h.Stored = uint32(len(data))
	b, err := binary.Append(nil, binary.BigEndian, h)
	if err != nil {
		return err
	}
	b = append(b, data...)
	binary.BigEndian.PutUint32(b, crc32.ChecksumIEEE(b[4:]))
	u.mu.Lock()
	defer u.mu.Unlock()
	if _, err := u.file.WriteAt(b, u.end); err != nil {
		return err
	}
	u.end += int64(len(b))
	return nil
}

// rollBack writes the entries of the undoLog at path back, the last one first, and removes the log. It can be repeated
// after an interruption. image returns the function that writes durably to the image with a key, or nil to skip it.
func rollBack(ctx context.Context, path string, image func(key uint32) (requester, error)) error {
	u, entries, err := openUndo(path)
	if err != nil {
		return err
	}
	defer u.close()
	for _, at := range slices.Backward(entries) {
		h, data, err := readUndoEntry(io.NewSectionReader(u.file, at, u.end-at))
		if err != nil {
			return fmt.Errorf("read %s at offset %d: %w", path, at, err)
		}
		write, err := image(h.Image)
		if err == nil && write != nil {
			r := nbd.Request{Command: nbd.Write, Offset: h.Offset, Length: h.Length, Data: data}
			if h.Stored == 0 {
				r.Command, r.Flags = nbd.WriteZeroes, nbd.NoHole
			}
			_, err = write(ctx, r)
		}
		if err != nil {
			return err
		}
	}
	return remove(path)
}
