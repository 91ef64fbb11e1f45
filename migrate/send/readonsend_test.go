package send

import (
	"bytes"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"bumpless/migrate/digest"
	"bumpless/migrate/link"
	"bumpless/migrate/memory"
	"bumpless/migrate/memory/memorytest"
	"bumpless/migrate/policy"
	"bumpless/migrate/policy/policytest"
	"bumpless/migrate/stream"
)

// running simulates a move whose guest keeps writing while its pages are read from the memory file.
type running struct {
	*moving
	file  *os.File
	guest map[uint64][]byte
	dirty map[uint64]bool // pages written since QEMU last delivered them
}

func newRunning(t *testing.T, seed uint64, connections, slotsEach int) *running {
	r := &running{moving: newMoving(t, seed, connections, slotsEach, link.Zeros), guest: map[uint64][]byte{},
		dirty: map[uint64]bool{}}
	var err error
	r.file, err = os.Create(filepath.Join(t.TempDir(), "memory"))
	must(t, err)
	t.Cleanup(func() { r.file.Close() })
	must(t, r.file.Truncate(movingPages*stream.PageSize))
	// The policy postpones a page on every third arrival, starting with the second.
	again := func(p policy.Page, _ uint32) bool { return p.Dirtied%3 == 2 }
	r.table = NewTable(rule{Has: policy.Traits{DropUnchanged: true, ReadAhead: true}, Holds: again}, r.table.hasher,
		movingBlocks, 1000, memory.NewFile(r.file, 0))
	r.table.carry(connections, slotsEach > 0, link.Zeros)
	r.table.ahead = true
	return r
}

// run performs one random step: either the guest writes a page, or QEMU delivers a dirty page.
func (r *running) run() {
	offset := r.random.Uint64N(movingPages/4) * stream.PageSize
	if r.random.IntN(2) == 0 {
		// Use few distinct contents, so that pages often return to an earlier content.
		page := bytes.Repeat([]byte{byte(r.random.IntN(3))}, stream.PageSize)
		if r.guest[offset] = page; page[0] == 0 {
			r.guest[offset] = nil
		}
		_, err := r.file.WriteAt(page, int64(offset))
		must(r.t, err)
		r.dirty[offset] = true
	} else if r.dirty[offset] {
		r.look(offset)
	}
}

func (r *running) look(offset uint64) {
	delete(r.dirty, offset)
	must(r.t, r.table.Arrive(0, offset, r.guest[offset], 0))
}

// take sends one batch of pages. To provoke races, it lets the guest write and another connection send at two points:
// before the pages are read from memory, and before the table records what was read.
func (r *running) take(connection, depth int) {
	var b batch
	if !r.table.takeSome(connection, &b) {
		return
	}
	r.meanwhile(connection, depth)
	tags, err := r.table.readUnread(&b)
	must(r.t, err)
	r.meanwhile(connection, depth)
	r.table.noteSent(&b, tags)
	r.pack(connection, &b)
}

func (r *running) meanwhile(connection, depth int) {
	for range r.random.IntN(6) {
		if !r.table.pages.Stopped() {
			r.run()
		}
	}
	if depth > 0 && r.random.IntN(2) == 0 {
		r.take((connection+1)%len(r.slots), depth-1)
	}
}

// Pages are read after QEMU's scan, while the guest keeps writing. The destination's memory must still equal the
// guest's once the guest has stopped.
func TestReadOnSendCopiesMemory(t *testing.T) {
	for seed := range uint64(80) {
		connections := 1 + int(seed%3)
		r := newRunning(t, seed, connections, []int{0, 5, movingPages}[seed/3%3])
		// For odd seeds, the table starts by buffering pages. Some of them are still queued when it switches to reading
		// pages from the memory file.
		r.table.ahead = seed%2 == 0
		if seed%4 < 2 {
			var err error
			r.table.Hotspots, err = memory.FindHotspots(r.table.memory)
			must(t, err)
		}
		for n := range 600 {
			r.table.ahead = r.table.ahead || n == 200
			switch c := r.random.IntN(connections); r.random.IntN(5) {
			case 0, 1, 2:
				r.run()
			case 3:
				r.take(c, 2)
			case 4:
				r.deliver(c)
			}
			if r.random.IntN(100) == 0 {
				r.table.EndPass(policy.LinkState{})
			}
		}
		for _, offset := range slices.Sorted(maps.Keys(r.dirty)) {
			r.look(offset)
		}
		r.table.ReleaseAll()
		for c := 0; r.table.pages.Queued() > 0; c = (c + 1) % connections {
			r.take(c, 0)
		}
		r.finish(seed, r.guest)
		if n := r.table.ReadBytes(); n == 0 || r.table.stored != 0 {
			t.Errorf("seed %d: %d bytes were read, %d contents kept; want some, none", seed, n, r.table.stored)
		}
	}
}

func TestPagesOutsideFileAreStored(t *testing.T) {
	r := newRunning(t, 0, 1, 0)
	r.table.memory = memory.NewFile(r.file, 7)
	r.guest[0] = []byte(strings.Repeat("x", stream.PageSize))
	must(t, r.table.Arrive(0, 0, r.guest[0], 0))
	if r.table.stored != 1 {
		t.Errorf("%d contents are kept; want one", r.table.stored)
	}
	r.finish(0, r.guest)
}

func TestReadErrorEndsMove(t *testing.T) {
	r := newRunning(t, 0, 1, 0)
	must(t, r.table.Arrive(0, 3*stream.PageSize, []byte(strings.Repeat("x", stream.PageSize)), 0))
	must(t, r.file.Truncate(stream.PageSize))
	var b batch
	if _, err := r.table.take(0, &b); err == nil || !strings.Contains(err.Error(), "0x3000") {
		t.Errorf("take() = %v; want an error that names the offset", err)
	}
}

// Pages that the policy has postponed are released only when QEMU's current pass over memory ends. If they made Arrive
// block, the pass could never end and the move would deadlock.
func TestHeldPagesDoNotBlockArrive(t *testing.T) {
	for _, ahead := range []bool{false, true} {
		shared := memorytest.Shared(t, (maxQueued+1)*stream.PageSize)
		h, err := digest.NewHasher(make([]byte, 16))
		must(t, err)
		blocks := []stream.Block{{Name: "pc.ram", Size: (maxQueued + 1) * stream.PageSize},
			{Name: "vga.vram", Size: 2 * stream.PageSize}}
		table := NewTable(rule{Has: policy.Traits{ReadAhead: true}, Holds: policytest.Always}, h, blocks, 4*maxQueued,
			memory.NewFile(shared, 0))
		there := make(chan error, 1)
		go func() {
			page := bytes.Repeat([]byte{1}, stream.PageSize)
			for i := range uint64(maxQueued + 1) {
				if err := table.Arrive(0, i*stream.PageSize, page, 0); err != nil {
					there <- err
					return
				}
			}
			table.mu.Lock()
			table.ahead = ahead
			table.mu.Unlock()
			there <- table.Arrive(1, 0, page, 0)
		}()
		select {
		case err := <-there:
			must(t, err)
		case <-time.After(20 * time.Second):
			t.Errorf("read ahead %v: Arrive() is blocked by held pages", ahead)
		}
		table.Close()
	}
}

// If the link is the bottleneck and the first pass over memory will take long, the table stops buffering pages and
// reads them from the memory file when they are sent.
func TestSwitchToReadAhead(t *testing.T) {
	for _, c := range []struct {
		busySince time.Duration // how long the link has been the bottleneck; 0 if it is not
		ahead     bool
	}{
		{time.Hour, true},
		{0, false},
		{-time.Hour, false}, // only a burst so far, however long the test takes
	} {
		h, err := digest.NewHasher(make([]byte, 16))
		must(t, err)
		blocks := []stream.Block{{Name: "pc.ram", Size: 8 * (maxQueued + 1) * stream.PageSize}}
		r := rule{Has: policy.Traits{ReadAhead: true}}
		table := NewTable(r, h, blocks, maxQueued, memory.NewFile(memorytest.Shared(t, 1<<20), 0))
		if table.began = table.began.Add(-time.Hour); c.busySince != 0 {
			table.link.since = time.Now().Add(-c.busySince)
		}
		there := make(chan error, 1)
		go func() {
			var err error
			for i := 0; err == nil && i <= maxQueued; i++ {
				err = table.Arrive(0, uint64(i)*stream.PageSize, bytes.Repeat([]byte{1}, stream.PageSize), 0)
			}
			there <- err
		}()
		waits := false
		select {
		case err = <-there:
		case <-time.After(time.Second):
			waits = true
		}
		table.mu.Lock()
		ahead := table.ahead
		table.mu.Unlock()
		if err != nil || waits == c.ahead || ahead != c.ahead {
			t.Errorf("%+v: waits %v, ahead %v, %v", c, waits, ahead, err)
		}
		table.Close()
	}
}
