// Package sparse sends files over a stream without their zeros. Uploads of images, backups and restores use it.
//
// A frame has a kind (1 byte), a number (8 bytes), the length of its data (4 bytes), and the data. Numbers are
// big-endian. The version of the API covers the format.
//
//	N  a size or an offset in bytes, whose meaning the two sides have agreed on
//	C  a chunk; the number is its offset. A chunk of zeros has no data, or is left out
//	D  a step has succeeded; the data may be a note for the user
//	E  a step has failed; the data is the error's text
//
// A file is its chunks by ascending offset, followed by D or E.
package sparse

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"
)

// ChunkBytes is the size of a chunk. Only the last chunk of a file is smaller.
const ChunkBytes = 4 << 20

// IdleTimeout closes a stream on which a frame cannot be sent, or the next chunk does not arrive.
const IdleTimeout = 10 * time.Minute

// Kinds of frames.
const (
	kindNumber = 'N'
	kindChunk  = 'C'
	kindDone   = 'D'
	kindError  = 'E'
)

type frame struct {
	kind   byte
	number int64
	data   []byte
}

// Stream is one end of a connection. A method that receives returns the peer's error if that arrives instead.
type Stream struct{ io.ReadWriteCloser }

// watch closes the stream unless the returned function is called within IdleTimeout.
func (s Stream) watch() func() bool { return time.AfterFunc(IdleTimeout, func() { s.Close() }).Stop }

func (s Stream) send(f frame) error {
	defer s.watch()()
	head := binary.BigEndian.AppendUint64([]byte{f.kind}, uint64(f.number))
	_, err := s.Write(append(binary.BigEndian.AppendUint32(head, uint32(len(f.data))), f.data...))
	return err
}

// receive returns the next frame, which must have one of the given kinds.
func (s Stream) receive(kinds ...byte) (frame, error) {
	var head struct {
		Kind   byte
		Number int64
		Length uint32
	}
	if err := binary.Read(s, binary.BigEndian, &head); err != nil {
		return frame{}, fmt.Errorf("the transfer broke off: %w", err)
	}
	if head.Length > ChunkBytes || head.Number < 0 {
		return frame{}, fmt.Errorf("a frame has the number %d and %d bytes", head.Number, head.Length)
	}
	f := frame{head.Kind, head.Number, make([]byte, head.Length)}
	switch _, err := io.ReadFull(s, f.data); {
	case err != nil:
		return frame{}, fmt.Errorf("the transfer broke off: %w", err)
	case f.kind == kindError:
		return frame{}, fmt.Errorf("%.1000s", f.data)
	case !slices.Contains(kinds, f.kind):
		return frame{}, fmt.Errorf("received frame %q, want one of %q", f.kind, kinds)
	}
	return f, nil
}

// SendNumber sends a number, which must not be negative.
func (s Stream) SendNumber(n int64) error { return s.send(frame{kind: kindNumber, number: n}) }

// ReceiveNumber returns the number that the peer has passed to SendNumber.
func (s Stream) ReceiveNumber() (int64, error) {
	f, err := s.receive(kindNumber)
	return f.number, err
}

// SendResult ends a step or a file. It sends failure, or note if failure is nil.
func (s Stream) SendResult(note string, failure error) error {
	if failure != nil {
		return s.send(frame{kind: kindError, data: []byte(failure.Error())})
	}
	return s.send(frame{kind: kindDone, data: []byte(note)})
}

// ReceiveResult returns what the peer has passed to SendResult.
func (s Stream) ReceiveResult() (note string, err error) {
	f, err := s.receive(kindDone)
	return fmt.Sprintf("%.1000s", f.data), err
}

// Confirm ends a step or a file, and returns the result of the peer's next step.
func (s Stream) Confirm() (note string, err error) {
	if err := s.SendResult("", nil); err != nil {
		return "", err
	}
	return s.ReceiveResult()
}

// A Visitor is called with the chunks of a file by ascending offset in bytes. A chunk of zeros is empty. The chunk is
// valid only during the call.
type Visitor = func(offset int64, chunk []byte) error

// SendChunk is the Visitor that sends chunks.
func (s Stream) SendChunk(offset int64, chunk []byte) error {
	return s.send(frame{kindChunk, offset, chunk})
}

// ReceiveChunks calls visit for each chunk of a file of size bytes, until the peer ends the file.
func (s Stream) ReceiveChunks(size int64, visit Visitor) error {
	for previous := int64(-1); ; {
		stop := s.watch()
		f, err := s.receive(kindChunk, kindDone)
		if stop(); err != nil || f.kind == kindDone {
			return err
		}
		if n := int64(len(f.data)); f.number <= previous || f.number >= size || f.number%ChunkBytes != 0 ||
			n > 0 && n != min(ChunkBytes, size-f.number) {
			return fmt.Errorf("received a wrong chunk of %d bytes at offset %d", n, f.number)
		}
		if err := visit(f.number, f.data); err != nil {
			return err
		}
		previous = f.number
	}
}

// ReceiveFile receives a file of size bytes into f, and flushes it. f must end at or before the first chunk's offset.
// After an error, f ends with the last data that was written.
func (s Stream) ReceiveFile(f *os.File, size int64) error {
	var failed error // reported after the last chunk, because the peer reads nothing until then
	err := s.ReceiveChunks(size, func(offset int64, chunk []byte) error {
		if failed == nil && len(chunk) > 0 {
			_, failed = f.WriteAt(chunk, offset)
			failed = errors.Join(failed, f.Sync()) // one large flush would delay the guests' writes
		}
		return nil
	})
	if err := cmp.Or(failed, err); err != nil {
		return err
	}
	return errors.Join(f.Truncate(size), f.Sync())
}

var zeros [ChunkBytes]byte

// IsZero reports whether a chunk has only zeros.
func IsZero(chunk []byte) bool { return bytes.Equal(chunk, zeros[:len(chunk)]) }

// Scan calls visit for each chunk of a file of size bytes. r reads the file from offset, a multiple of ChunkBytes.
func Scan(ctx context.Context, r io.Reader, offset, size int64, visit Visitor) error {
	for buffer := make([]byte, ChunkBytes); offset < size; offset += ChunkBytes {
		chunk := buffer[:min(ChunkBytes, size-offset)]
		if _, err := io.ReadFull(r, chunk); err != nil || ctx.Err() != nil {
			return cmp.Or(context.Cause(ctx), err)
		}
		if IsZero(chunk) {
			chunk = nil
		}
		if err := visit(offset, chunk); err != nil {
			return err
		}
	}
	return nil
}
