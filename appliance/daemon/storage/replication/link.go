package replication

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync/atomic"

	"bumpless/appliance/vm"
	"bumpless/migrate/bandwidth"
	"bumpless/migrate/nbd"
)

// A link is the stream from a guest's host to the host of the guest's replica. It carries NBD's transmission phase for
// all disks, and the following commands.
const (
	// cmdHello opens the images. It is the first request, and its reply is an answer.
	cmdHello = nbd.FirstPrivate + iota
	// cmdPing checks that the open images are still the files at the disks' paths.
	cmdPing
	// cmdDigest returns the digest of each piece of a range, or nothing if the range contains only zeros. Flags is
	// the size of a piece in blocks.
	cmdDigest
	// cmdCommit declares the replica to be complete. Offset is the sender's State.Index. The reply is an answer.
	cmdCommit
)

// answer is the reply to cmdHello and cmdCommit, in JSON.
type answer struct {
	// Known is true if the images have the lineage that the link's request has named. Lineage is theirs from now on.
	Known   bool    `json:"known,omitempty"`
	Lineage lineage `json:"lineage,omitzero"`
	// Generation is the generation in the images' marks after cmdCommit.
	Generation uint64 `json:"generation,omitempty"`
	Error      string `json:"error,omitempty"`
	NoRoom     bool   `json:"no_room,omitempty"` // Error is a vm.NoRoomError
}

// ask sends a request whose reply is an answer.
func (send requester) ask(ctx context.Context, r nbd.Request) (a answer, err error) {
	data, err := send(ctx, r)
	if err == nil {
		err = json.Unmarshal(data, &a)
	}
	if err == nil && a.NoRoom {
		err = vm.NoRoomError(a.Error)
	} else if err == nil && a.Error != "" {
		err = errors.New(a.Error)
	}
	return a, err
}

// The units of a comparison, in bytes. One request covers a window, and returns a digest for each chunk. A chunk that
// differs is compared again block by block.
const (
	blockBytes  = 4 << 10
	chunkBytes  = 256 << 10
	windowBytes = 16 << 20
)

// extent is a range of one disk, in bytes. disk counts only the mirrored disks.
type extent struct {
	disk           int
	offset, length uint64
}

// diskShift is the position of the disk's number in the offset of a request on a link.
const diskShift = 48

func (e extent) request(c nbd.Command) nbd.Request {
	return nbd.Request{Command: c, Offset: uint64(e.disk)<<diskShift | e.offset, Length: uint32(e.length)}
}

func extentOf(r nbd.Request) extent {
	return extent{int(r.Offset >> diskShift), r.Offset & (1<<diskShift - 1), uint64(r.Length)}
}

// split returns the pieces of e. Each has size bytes, except the last.
func (e extent) split(size uint64) (pieces []extent) {
	for at := uint64(0); at < e.length; at += size {
		pieces = append(pieces, extent{e.disk, e.offset + at, min(size, e.length-at)})
	}
	return pieces
}

// digest is the first half of a SHA-256 hash. Its zero value stands for data that contains only zeros.
type digest [16]byte

// unreadable is the digest of data that cannot be read.
var unreadable = digest(bytes.Repeat([]byte{0xff}, len(digest{})))

var zeros = make([]byte, chunkBytes)

// isZero reports whether data, which is at most a chunk, contains only zeros.
func isZero(data []byte) bool { return bytes.Equal(data, zeros[:len(data)]) }

func digestOf(data []byte) digest {
	if isZero(data) {
		return digest{}
	}
	sum := sha256.Sum256(data)
	return digest(sum[:])
}

// requester sends one request over a link and returns the data of its reply.
type requester func(context.Context, nbd.Request) ([]byte, error)

// digests returns the replica's digest of each piece of e. size is blockBytes or chunkBytes.
func (send requester) digests(ctx context.Context, e extent, size uint64) ([]digest, error) {
	r := e.request(cmdDigest)
	r.Flags = uint16(size / blockBytes)
	data, err := send(ctx, r)
	if err != nil {
		return nil, err
	}
	list := make([]digest, (e.length+size-1)/size)
	if want := len(list) * len(digest{}); len(data) != 0 && len(data) != want {
		return nil, fmt.Errorf("the replica's host has sent %d bytes of digests, want %d", len(data), want)
	}
	for i := 0; len(data) > 0; i++ {
		data = data[copy(list[i][:], data):]
	}
	return list, nil
}

// isErrno reports whether err concerns one request, and not the connection.
func isErrno(err error) bool { return errors.As(err, new(nbd.Errno)) }

// meteredStream is a stream that counts the bytes that it sends, and stops its bandwidth pacer when it is closed.
type meteredStream struct {
	io.ReadWriteCloser
	pacer *bandwidth.Pacer
	sent  *atomic.Int64
}

func (s *meteredStream) Write(b []byte) (int, error) {
	n, err := s.ReadWriteCloser.Write(b)
	s.sent.Add(int64(n))
	return n, err
}

func (s *meteredStream) Close() error {
	s.pacer.Close()
	return s.ReadWriteCloser.Close()
}
