package protection

import (
	"errors"
	"slices"
	"testing"
)

// memoryDisk is an in-memory Device whose data and errors a test can manipulate.
type memoryDisk struct {
	data  []byte
	syncs int
	fail  error
}

func (d *memoryDisk) ReadAt(b []byte, at int64) (int, error)  { return copy(b, d.data[at:]), d.fail }
func (d *memoryDisk) WriteAt(b []byte, at int64) (int, error) { return copy(d.data[at:], b), d.fail }
func (d *memoryDisk) Sync() error                             { d.syncs++; return d.fail }

const testBlocks = 37 // not a multiple of what is read at once

// newBlocks returns an empty disk after the given number of writes.
func newBlocks(t *testing.T, writes int) (*Blocks, *memoryDisk) {
	t.Helper()
	d := &memoryDisk{data: make([]byte, testBlocks*BlockSize)}
	b := reboot(d)
	write(t, b, writes)
	return b, d
}

func reboot(d *memoryDisk) *Blocks { return NewBlocks(d, make([]byte, 16*BlockSize), testBlocks) }

func write(t *testing.T, b *Blocks, n int) {
	t.Helper()
	for range n {
		if err := b.Write(); err != nil {
			t.Fatal(err)
		}
	}
}

func verifyAll(t *testing.T, b *Blocks) (corrupt int) {
	t.Helper()
	for i := 0; i < b.Len(); {
		n, bad, err := b.Verify(i)
		if err != nil {
			t.Fatal(err)
		}
		i, corrupt = i+n, corrupt+bad
	}
	return corrupt
}

func TestACorruptBlockIsFoundWhileRunningAndAfterABoot(t *testing.T) {
	for name, harm := range map[string]func(d *memoryDisk, old []byte){
		"nothing":        nil,
		"a bit flips":    func(d *memoryDisk, _ []byte) { d.data[5*BlockSize+100] ^= 1 },
		"an old version": func(d *memoryDisk, old []byte) { copy(d.data[5*BlockSize:], old) },
		"a misplaced block": func(d *memoryDisk, _ []byte) {
			copy(d.data[5*BlockSize:6*BlockSize], d.data[6*BlockSize:])
		},
		"blank": func(d *memoryDisk, _ []byte) { clear(d.data[5*BlockSize : 6*BlockSize]) },
	} {
		b, d := newBlocks(t, testBlocks)
		old := slices.Clone(d.data[5*BlockSize : 6*BlockSize])
		write(t, b, 10)
		want := 0
		if harm != nil {
			harm(d, old)
			want = 1
		}
		if got := verifyAll(t, b); got != want {
			t.Errorf("%s: Verify() finds %d corrupt blocks; want %d", name, got, want)
		}
		again := reboot(d)
		if got, err := again.Lacking(b.Writes()); len(got) != want || err != nil {
			t.Errorf("%s: Lacking() = %v, %v; want %d blocks", name, got, err, want)
		}
		if got, err := again.Begin(); got != want || err != nil || again.Writes() != b.Writes() {
			t.Errorf("%s: Begin() = %d, %v with %d writes; want %d with %d writes",
				name, got, err, again.Writes(), want, b.Writes())
		}
		if got := verifyAll(t, again); got != 0 {
			t.Errorf("%s: Verify() after Begin() finds %d corrupt blocks; want none", name, got)
		}
	}
}

func TestBeginCountsTheWritesOfEarlierBoots(t *testing.T) {
	for _, writes := range []int{0, 1, testBlocks - 1, testBlocks, testBlocks + 1, 3 * testBlocks} {
		_, d := newBlocks(t, writes)
		b := reboot(d)
		if corrupt, err := b.Begin(); corrupt != 0 || err != nil || b.Writes() != uint64(writes) {
			t.Errorf("Begin() = %d, %v with %d writes; want 0 with %d writes", corrupt, err, b.Writes(), writes)
		}
		if got, _ := b.Lacking(uint64(writes) / 2); len(got) != 0 {
			t.Errorf("Lacking(%d) after %d writes = %v; want none", writes/2, writes, got)
		}
		if got, _ := b.Lacking(uint64(writes) + 1); !slices.Equal(got, []int{writes % testBlocks}) {
			t.Errorf("Lacking(%d) after %d writes = %v; want the next block", writes+1, writes, got)
		}
	}
}

func TestWriteFlushesAndCountsOnlyWhatSucceeded(t *testing.T) {
	b, d := newBlocks(t, 1)
	if d.syncs != 1 || !IsBlock(d.data) || IsBlock(d.data[BlockSize:]) {
		t.Errorf("Write() flushed %d times; want one flush and one block", d.syncs)
	}
	d.fail = errors.New("no medium")
	if err := b.Write(); !errors.Is(err, d.fail) || b.Writes() != 1 {
		t.Errorf("Write() = %v with %d writes; want %v with 1 write", err, b.Writes(), d.fail)
	}
	if _, _, err := b.Verify(1); !errors.Is(err, d.fail) {
		t.Errorf("Verify() = %v; want %v", err, d.fail)
	}
}
