package backups

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"time"

	"bumpless/appliance/backup"
)

// A frame is a message in a stream of files between two daemons.
type frame struct {
	kind   byte
	number int64
	data   []byte
}

// Kinds of frames.
const (
	frameFile   = 'F' // a file begins: number is its size, and data its name
	frameChunk  = 'C' // number is the offset; data is empty for a chunk of zeros
	frameWanted = 'W' // the receiver asks for the file's chunks
	frameCommit = 'P' // the receiver is to put the file in its place
	frameDone   = 'D' // a step has succeeded; data may be a note for the user
	frameError  = 'E' // data is the error's text
)

// idleTimeout ends a stream of files on which a frame makes no progress.
const idleTimeout = 10 * time.Minute

func writeFrame(w io.WriteCloser, f frame) error {
	defer time.AfterFunc(idleTimeout, func() { w.Close() }).Stop()
	head := binary.BigEndian.AppendUint64([]byte{f.kind}, uint64(f.number))
	_, err := w.Write(append(binary.BigEndian.AppendUint32(head, uint32(len(f.data))), f.data...))
	return err
}

// readFrame returns the next frame. It returns a frameError as an error.
func readFrame(r io.Reader) (frame, error) {
	var head struct {
		Kind   byte
		Number int64
		Length uint32
	}
	if err := binary.Read(r, binary.BigEndian, &head); err != nil {
		return frame{}, fmt.Errorf("the transfer broke off: %w", err)
	}
	if head.Length > backup.ChunkBytes || head.Number < 0 {
		return frame{}, fmt.Errorf("a frame has the number %d and %d bytes", head.Number, head.Length)
	}
	f := frame{head.Kind, head.Number, make([]byte, head.Length)}
	if _, err := io.ReadFull(r, f.data); err != nil {
		return frame{}, fmt.Errorf("the transfer broke off: %w", err)
	}
	if f.kind == frameError {
		return frame{}, fmt.Errorf("%.1000s", f.data)
	}
	return f, nil
}

// finish sends the result of a step, and reports whether the step and the sending have succeeded.
func finish(w io.WriteCloser, note string, err error) bool {
	if err != nil {
		_ = writeFrame(w, frame{kind: frameError, data: []byte(err.Error())}) // the peer may be gone
		return false
	}
	return writeFrame(w, frame{kind: frameDone, data: []byte(note)}) == nil
}

// content is an open file or disk.
type content struct {
	io.ReaderAt
	io.Closer
	size int64
}

// scan calls visit for each chunk of c. A chunk of zeros is nil.
func scan(ctx context.Context, c content, visit func(offset int64, chunk []byte) error) error {
	buffer := make([]byte, backup.ChunkBytes)
	for offset := int64(0); offset < c.size; offset += backup.ChunkBytes {
		chunk := buffer[:min(backup.ChunkBytes, c.size-offset)]
		if _, err := c.ReadAt(chunk, offset); err != nil || ctx.Err() != nil {
			return cmp.Or(context.Cause(ctx), err)
		}
		if backup.IsZero(chunk) {
			chunk = nil
		}
		if err := visit(offset, chunk); err != nil {
			return err
		}
	}
	return nil
}
