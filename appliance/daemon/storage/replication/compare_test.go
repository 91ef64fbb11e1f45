package replication

import (
	"bytes"
	"context"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"bumpless/migrate/nbd"
)

// memoryDisk is a disk in memory. Its block at the offset bad cannot be read until it is written.
type memoryDisk struct {
	mu      sync.Mutex
	data    []byte
	bad     int64
	written uint64 // bytes
}

func newDisk(data []byte) *memoryDisk { return &memoryDisk{data: bytes.Clone(data), bad: -1} }

func (d *memoryDisk) isBad(offset uint64, length uint32) bool {
	return d.bad >= int64(offset) && d.bad < int64(offset)+int64(length)
}

func (d *memoryDisk) ReadAt(_ context.Context, offset uint64, length uint32) ([]byte, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.isBad(offset, length) {
		return nil, nbd.ErrIO
	}
	return bytes.Clone(d.data[offset:][:length]), nil
}

func (d *memoryDisk) IsZero(ctx context.Context, offset uint64, length uint32) bool {
	data, err := d.ReadAt(ctx, offset, length)
	return err == nil && bytes.Count(data, []byte{0}) == len(data)
}

// do answers the requests of a link.
func (d *memoryDisk) do(ctx context.Context, r nbd.Request) ([]byte, error) {
	if r.Command == cmdDigest {
		return digestsOf(ctx, d, extentOf(r), uint64(r.Flags)*blockBytes)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	clear(d.data[r.Offset:][:r.Length])
	copy(d.data[r.Offset:], r.Data)
	if d.written += uint64(r.Length); d.isBad(r.Offset, r.Length) {
		d.bad = -1
	}
	return nil, nil
}

// sample returns a disk's content with data, holes and a short last chunk.
func sample() []byte {
	data := make([]byte, 4*chunkBytes+2*blockBytes)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data[chunkBytes:]) // never fails
	clear(data[2*chunkBytes:][:3*blockBytes])
	return data
}

func TestComparisonSendsExactlyTheDifferingBlocks(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for round := range 30 {
		disk, replica := newDisk(sample()), newDisk(sample())
		differing := random.Perm(len(disk.data) / blockBytes)[:round*round/4]
		for i, block := range differing {
			changed := []*memoryDisk{disk, replica}[i%2].data[block*blockBytes:][:blockBytes]
			if i%3 == 0 && !isZero(changed) {
				clear(changed)
			} else {
				changed[random.IntN(blockBytes)]++
			}
		}
		send := requester(replica.do)
		c := comparison{disks: []reader{disk}, replica: send, differs: send.overwrite}
		left, err := c.all(t.Context(), extent{length: uint64(len(disk.data))}.split(2*chunkBytes), func(extent) {})
		if err != nil || len(left) > 0 || !bytes.Equal(disk.data, replica.data) {
			t.Fatalf("round %d: all() = %v, %v; want equal disks", round, left, err)
		}
		if want := uint64(len(differing) * blockBytes); replica.written != want {
			t.Errorf("round %d: %d bytes were written; want %d", round, replica.written, want)
		}
	}
}

func TestComparisonKeepsTheWindowsThatItHasNotFinished(t *testing.T) {
	disk, replica := newDisk(sample()), newDisk(make([]byte, len(sample())))
	disk.bad = 3 * chunkBytes
	send := requester(replica.do)
	c := comparison{[]reader{disk}, send, send.overwrite, func(_ extent, err error) error { return err }}
	left, err := c.all(t.Context(), extent{length: uint64(len(disk.data))}.split(chunkBytes), func(extent) {})
	if err != nbd.ErrIO || !slices.Contains(left, extent{0, 3 * chunkBytes, chunkBytes}) {
		t.Fatalf("all() = %v, %v; want the unreadable window and its error", left, err)
	}
	disk.bad = -1
	if _, err := c.all(t.Context(), left, func(extent) {}); err != nil || !bytes.Equal(disk.data, replica.data) {
		t.Errorf("all() = %v for the remaining windows; want equal disks", err)
	}
}

func TestScrubSeparatesDamageFromWritesInProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const changed, inProgress, unreadableThere, unreadableHere = 0, blockBytes, chunkBytes, 3 * chunkBytes
		disk, replica := newDisk(sample()), newDisk(sample())
		replica.data[changed]++
		disk.data[inProgress]++
		replica.bad, disk.bad = unreadableThere, unreadableHere
		p, s := newProxy(), &scrub{}
		c := comparison{disks: []reader{disk}, replica: replica.do}
		_, err := s.scan(t.Context(), c, extent{length: uint64(len(disk.data))})
		must(t, err)
		time.AfterFunc(writeLimit/2, func() { _ = p.write(t.Context(), extent{0, inProgress, 1}.request(nbd.Write)) })
		differing, damaged, err := s.confirm(t.Context(), c, p)
		if err != nil || !slices.Equal(differing, []extent{{0, changed, blockBytes}}) ||
			!slices.Equal(damaged, []extent{{0, unreadableThere, blockBytes}}) {
			t.Errorf("confirm() = %v, %v, %v; want the changed block and the replica's unreadable one", differing,
				damaged, err)
		}
		if s.result.UnreadableBytes != chunkBytes || replica.written != 0 {
			t.Errorf("%d bytes are unreadable, and %d were written; want one chunk and none", s.result.UnreadableBytes,
				replica.written)
		}
	})
}

// A power cut can end a resynchronisation at any point, and tear the entry that is being appended.
func TestUndoRestoresTheReplicaAfterAnyPowerCut(t *testing.T) {
	path, random := filepath.Join(t.TempDir(), "undo"), rand.New(rand.NewPCG(3, 4))
	replica := newDisk(sample())
	for session := range 4 {
		u, _, err := openUndo(path)
		must(t, err)
		for range 5 {
			length := 1 + random.Uint64N(2*chunkBytes)
			e := extent{0, random.Uint64N(uint64(len(replica.data)) - length), length}
			must(t, u.save(t.Context(), 7, replica, e))
			copy(replica.data[e.offset:], bytes.Repeat([]byte{byte(session)}, int(length)))
		}
		whole := u.end
		must(t, u.save(t.Context(), 7, replica, extent{0, chunkBytes, blockBytes}))
		must(t, u.file.Truncate(whole+random.Int64N(u.end-whole)))
		u.close()
	}
	for _, failAfter := range []int{3, -1} { // the first rollback is interrupted too
		err := rollBack(t.Context(), path, func(uint32) (requester, error) {
			if failAfter--; failAfter == 0 {
				return nil, nbd.ErrIO
			}
			return replica.do, nil
		})
		if (err == nil) == (failAfter == 0) {
			t.Fatalf("rollBack() = %v; want the error of the image", err)
		}
	}
	if _, err := os.Stat(path); err == nil || !bytes.Equal(replica.data, sample()) {
		t.Errorf("after rollBack(), the log exists (%v) or the replica is not as it was", err == nil)
	}
}

func FuzzUndoEntry(f *testing.F) {
	path := filepath.Join(f.TempDir(), "undo")
	u, _, err := openUndo(path)
	must(f, err)
	defer u.close()
	must(f, u.append(7, blockBytes, []byte("old")))
	entry, err := os.ReadFile(path)
	must(f, err)
	f.Add(entry)
	f.Add(make([]byte, undoHeaderBytes))
	f.Fuzz(func(t *testing.T, b []byte) {
		h, data, err := readUndoEntry(bytes.NewReader(b))
		if err == nil && (h.Length > chunkBytes || len(data) != 0 && len(data) != int(h.Length)) {
			t.Errorf("readUndoEntry() = %+v with %d bytes", h, len(data))
		}
	})
}
