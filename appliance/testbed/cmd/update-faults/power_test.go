package main

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
)

// recorded builds a write log with one write for each of the given sectors. Sector 0 means a flush.
func recorded(t *testing.T, sectors ...byte) stream {
	t.Helper()
	header := make([]byte, logSector)
	binary.LittleEndian.PutUint64(header, logMagic)
	log := bytes.Clone(header)
	for _, sector := range sectors {
		clear(header)
		if sector == 0 {
			binary.LittleEndian.PutUint64(header[16:], flagFlush)
			log = append(log, header...)
			continue
		}
		binary.LittleEndian.PutUint64(header, uint64(sector))
		binary.LittleEndian.PutUint64(header[8:], 1)
		log = append(append(log, header...), bytes.Repeat([]byte{sector}, logSector)...)
	}
	path := filepath.Join(t.TempDir(), "log")
	if err := os.WriteFile(path, log, 0o600); err != nil {
		t.Fatal(err)
	}
	s, err := openStream(path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.log.Close() })
	return s
}

func TestOnlyFlushedWritesAreDurable(t *testing.T) {
	s := recorded(t, 1, 2, 0, 3, 4, 5, 6, 7, 0)
	if len(s.writes) != 9 {
		t.Fatalf("the log has %d writes; want 9 with the flushes", len(s.writes))
	}
	f, err := os.Create(filepath.Join(t.TempDir(), "disk"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := f.Truncate(10 * logSector); err != nil {
		t.Fatal(err)
	}
	there := func() (list string) {
		for i := range 10 {
			b := make([]byte, 1)
			if _, err := f.ReadAt(b, int64(i*logSector)); err != nil {
				t.Fatal(err)
			}
			if b[0] != 0 {
				list += string('0' + b[0])
			}
		}
		return list
	}
	d, random, lost := &device{file: f, stream: s}, rand.New(rand.NewPCG(1, 1)), false
	for range 20 { // repeat, because each cut loses different cached writes
		if err := d.cut(8, true, random); err != nil {
			t.Fatal(err)
		}
		if got := there(); got[:2] != "12" {
			t.Fatalf("the disk holds %s; want at least what was flushed, 12", got)
		} else if got != "1234567" {
			lost = true
		}
	}
	if !lost {
		t.Error("no cut has lost what was in the cache")
	}
	if err := d.cut(9, true, random); err != nil || there() != "1234567" {
		t.Errorf("the disk holds %s, %v; want all that was flushed", there(), err)
	}
}

func TestPartialVariableIsIgnored(t *testing.T) {
	flash := make([]byte, 4096)
	const header = 72
	binary.LittleEndian.PutUint16(flash[volumeHeaderLength:], header)
	binary.LittleEndian.PutUint32(flash[header+16:], 4000)
	at := header + storeHeader
	for _, state := range []byte{added, 0x7f} { // 0x7f: only the header is valid
		v := flash[at:]
		binary.LittleEndian.PutUint16(v, variableStart)
		v[2] = state
		binary.LittleEndian.PutUint32(v[36:], 4)
		binary.LittleEndian.PutUint32(v[40:], 4)
		copy(v[variableHeader:], []byte{'A', 0, 0, 0, state, 2, 3, 4})
		at += variableHeader + 8
	}
	dir := t.TempDir()
	if err := extractVariables(flash, dir); err != nil {
		t.Fatal(err)
	}
	b, err := os.ReadFile(filepath.Join(dir, "A-00000000-0000-0000-0000-000000000000"))
	if err != nil || !bytes.Equal(b, []byte{0, 0, 0, 0, added, 2, 3, 4}) {
		t.Errorf("the variable is %x, %v", b, err)
	}
}
