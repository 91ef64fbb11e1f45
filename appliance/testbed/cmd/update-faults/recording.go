package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"

	"bumpless/image/disk"
)

// stream is the sequence of writes to one device, with the log file that holds their data.
type stream struct {
	writes []write
	log    *os.File
}

// recording holds the writes of one update. Its integer fields are indexes into the writes.
type recording struct {
	dir         string
	disk, flash stream
	// These fields divide the recorded writes into the phases of the update, so that a power cut can be simulated in
	// each phase. Each is a count of writes from the start of the recording. diskBegan and flashBegan count the writes
	// to the disk and to the firmware flash before the update began. diskWritten counts the disk writes until the boot
	// and root partitions were complete. flashMiddle counts the flash writes until the first change of the EFI
	// variables was complete.
	diskBegan, diskWritten, flashBegan, flashMiddle int
}

func openStream(path string) (s stream, err error) {
	if s.writes, err = readWrites(path); err == nil {
		s.log, err = os.Open(path)
	}
	return s, err
}

// index returns the index of the first write whose data starts at or after the given log position.
func (s stream) index(size int64) int {
	i := slices.IndexFunc(s.writes, func(w write) bool { return w.data >= size })
	if i < 0 {
		return len(s.writes)
	}
	return i
}

func openRecording(dir string) (r *recording, err error) {
	text, err := os.ReadFile(filepath.Join(dir, milestonesFile))
	if err != nil {
		return nil, err
	}
	var m milestones
	if err := json.Unmarshal(text, &m); err != nil {
		return nil, fmt.Errorf("%s: %w", milestonesFile, err)
	}
	r = &recording{dir: dir}
	if r.disk, err = openStream(filepath.Join(dir, "disk.log")); err != nil {
		return nil, err
	}
	if r.flash, err = openStream(filepath.Join(dir, "vars.log")); err != nil {
		return nil, err
	}
	r.diskBegan, r.flashBegan, r.flashMiddle = r.disk.index(m.DiskBegan), r.flash.index(m.FlashBegan),
		r.flash.index(m.FlashMiddle)
	for i, w := range r.disk.writes {
		if w.size > 0 && w.at < disk.Start(disk.Data) {
			r.diskWritten = i + 1
		}
	}
	if r.diskWritten <= r.diskBegan || r.flashMiddle < r.flashBegan || len(r.flash.writes) <= r.flashMiddle {
		return nil, errors.New("the recording does not contain a complete update; remove its folder")
	}
	return r, nil
}

func (r *recording) close() {
	_ = r.disk.log.Close() // opened read-only
	_ = r.flash.log.Close()
}

// cut identifies a power cut by the number of writes that each device has received.
type cut struct{ disk, flash int }

// phases lists the phases of an update in sequence, with the share of the power cuts that each gets.
var phases = []struct {
	name  string
	share float64
}{{"first change of the variables", 0.1}, {"disk", 0.6}, {"second change of the variables", 0.3}}

// draw picks a random moment of the update for a power cut, and returns it with the name of the update's phase.
// Normally each write is equally likely. While the update writes the disk, half of the picks are weighted by the size
// of the writes, because a few writes carry nearly all the data.
func (r *recording) draw(random *rand.Rand) (cut, string) {
	at := random.Float64()
	i := 0
	for ; i < len(phases)-1 && at >= phases[i].share; i++ {
		at -= phases[i].share
	}
	if i == 0 && r.flashMiddle == r.flashBegan {
		i = 1 // the first update has no older version to remove from the variables
	}
	name := phases[i].name
	switch i {
	case 0:
		return cut{r.diskBegan, r.flashBegan + random.IntN(r.flashMiddle-r.flashBegan+1)}, name
	case 1:
		if random.IntN(2) == 0 {
			from, to := r.disk.writes[r.diskBegan].data, r.disk.writes[r.diskWritten-1].data
			return cut{r.disk.index(from+random.Int64N(to-from)) + 1, r.flashMiddle}, name
		}
		return cut{r.diskBegan + random.IntN(r.diskWritten-r.diskBegan+1), r.flashMiddle}, name
	}
	return cut{r.diskWritten, r.flashMiddle + random.IntN(len(r.flash.writes)-r.flashMiddle+1)}, name
}
