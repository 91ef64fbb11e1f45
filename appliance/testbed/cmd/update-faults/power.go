package main

import (
	"io"
	"math/rand/v2"
	"os"
)

// device is a copy of what a device holds at the power cut.
type device struct {
	file   *os.File
	stream stream
	done   int    // writes that are there for good
	undo   []undo // of writes that were there only for this cut
}

type undo struct {
	at   int64
	data []byte
}

// cut the power after n writes, which come in growing order. A disk has a cache: of what
// came since the last flush each write may be there or not, and the last one in part.
func (d *device) cut(n int, cache bool, random *rand.Rand) error {
	if err := d.restore(); err != nil {
		return err
	}
	last := d.done
	for i := d.done; i < n; i++ {
		if !cache || d.stream.writes[i].flush {
			last = i + 1
		}
	}
	if err := replay(d.file, d.stream.log, d.stream.writes[d.done:last]...); err != nil {
		return err
	}
	d.done = last
	lossy := random.IntN(2) == 0 // half of the disks write everything in order
	for i := last; i < n; i++ {
		w := d.stream.writes[i]
		if lossy && !w.fua && random.IntN(2) == 0 {
			continue
		}
		if i == n-1 && w.size > 0 {
			w.size = logSector * random.Int64N(w.size/logSector+1)
		}
		if err := d.try(w); err != nil {
			return err
		}
	}
	return nil
}

// try a write, which restore takes back.
func (d *device) try(w write) error {
	old := make([]byte, w.size)
	if _, err := d.file.ReadAt(old, w.at); err != nil && err != io.EOF {
		return err
	}
	d.undo = append(d.undo, undo{w.at, old})
	return replay(d.file, d.stream.log, w)
}

func (d *device) restore() error {
	for len(d.undo) > 0 {
		u := d.undo[len(d.undo)-1]
		d.undo = d.undo[:len(d.undo)-1]
		if _, err := d.file.WriteAt(u.data, u.at); err != nil {
			return err
		}
	}
	return nil
}
