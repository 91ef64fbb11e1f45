package main

import (
	"io"
	"math/rand/v2"
	"os"
)

// device is a file that reproduces the contents of a disk or flash chip after a power cut.
type device struct {
	file   *os.File
	stream stream
	done   int    // number of writes that are permanently applied
	undo   []undo // reverts the writes that apply only to the current cut
}

type undo struct {
	at   int64
	data []byte
}

// cut simulates a power cut after n writes. n must not decrease between calls. If cache is true, any write since the
// last flush may be lost, and the last write may be partial.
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
	lossy := random.IntN(2) == 0 // in half of the power cuts, the disk does not reorder writes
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

// try applies a write temporarily. restore reverts it.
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
