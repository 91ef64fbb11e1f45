package faultdisk

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"bumpless/appliance/testbed/protection"
)

// newDrive returns a drive of 16 sectors that stores nothing before a flush, and a function that reads its medium.
func newDrive(t *testing.T) (d *drive, stored func() []byte) {
	path := filepath.Join(t.TempDir(), "medium")
	medium, err := os.Create(path)
	if err == nil {
		t.Cleanup(func() { medium.Close() })
		err = medium.Truncate(16 * sectorSize)
	}
	if err != nil {
		t.Fatal(err)
	}
	d = &drive{medium: medium, cache: map[int64][]byte{}, early: func() bool { return false }}
	d.fault.Store(&Fault{})
	return d, func() []byte { b, _ := os.ReadFile(path); return b }
}

func TestAWriteReachesTheMediumWithTheFlush(t *testing.T) {
	d, stored := newDrive(t)
	data, want := bytes.Repeat([]byte{7}, 2*sectorSize), make([]byte, 16*sectorSize)
	if err := d.write(data, 512); err != nil || !bytes.Equal(stored(), want) {
		t.Errorf("write() = %v; want no error and an unchanged medium", err)
	}
	copy(want[512:], data)
	got := make([]byte, len(want))
	if err := d.read(got, 0); err != nil || !bytes.Equal(got, want) {
		t.Errorf("read() = %v; want the cached data", err)
	}
	if err := d.flush(); err != nil || !bytes.Equal(stored(), want) {
		t.Errorf("flush() = %v; want the data on the medium", err)
	}
}

// guestDisk lets the protection guest's code use a drive.
type guestDisk struct{ *drive }

func (g guestDisk) ReadAt(b []byte, at int64) (int, error)  { return len(b), g.read(b, at) }
func (g guestDisk) WriteAt(b []byte, at int64) (int, error) { return len(b), g.write(b, at) }
func (g guestDisk) Sync() error                             { return g.flush() }

func TestFaults(t *testing.T) {
	type outcome struct{ written, stored, read, otherWritten bool }
	for fault, want := range map[Fault]outcome{
		{}:                {true, true, true, true},
		{Dead: true}:      {false, false, false, false},
		{BadWrites: true}: {false, false, true, true},
		{BadReads: true}:  {true, true, false, true},
		{Forgetful: true}: {true, false, true, true},
	} {
		d, stored := newDrive(t)
		d.fault.Store(&fault)
		err := protection.NewBlocks(guestDisk{d}, make([]byte, sectorSize), 1).Write()
		got := outcome{err == nil, protection.IsBlock(stored()), d.read(make([]byte, 512), 0) == nil,
			d.write([]byte{1}, sectorSize) == nil}
		if got != want {
			t.Errorf("%+v: %+v; want %+v", fault, got, want)
		}
	}
}
