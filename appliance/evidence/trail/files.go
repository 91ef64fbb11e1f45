package trail

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"bumpless/appliance/host/atomicfile"
)

const (
	// Retention is the age below which no entry is deleted. Older entries are deleted only while the trail uses more
	// than half of its capacity, so a wrong clock alone deletes nothing.
	Retention = 90 * day
	// Capacity is the size in bytes of a host's trail. It holds about 600,000 entries.
	Capacity = 256 << 20
	// WarnPercent is the part of the capacity above which a trail is nearly full.
	WarnPercent = 80

	// A file is continued until it has fileBytes. Its name is the number of its first entry.
	fileBytes  = 1 << 20
	fileSuffix = ".log"
	// reserveBytes of the file system are left to the Raft log, which the guests depend on.
	reserveBytes = 16 << 20

	// actionExpire is the action of the entry that announces a deletion. Its detail keptFrom is the oldest number kept.
	actionExpire = "audit/expire"
	keptFrom     = "kept_from"
)

// ErrFull is the error of a trail that has reached its capacity with entries that are younger than Retention.
var ErrFull = errors.New("the trail is full, and no entry is old enough to be deleted")

// files is the directory of a trail.
type files struct {
	dir      string
	capacity int64
	free     func(dir string) (int64, error)
}

// file is one file of a trail.
type file struct {
	path     string
	first    uint64
	size     int64
	modified time.Time
}

// listFiles returns the files in dir, oldest first, and their total size.
func listFiles(dir string) (list []file, size int64, err error) {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		name, ours := strings.CutSuffix(e.Name(), fileSuffix)
		first, invalid := strconv.ParseUint(name, 10, 64)
		if !ours || invalid != nil {
			continue
		}
		info, err := e.Info()
		if err != nil {
			return nil, 0, err
		}
		list = append(list, file{filepath.Join(dir, e.Name()), first, info.Size(), info.ModTime()})
		size += info.Size()
	}
	return list, size, err
}

// read returns the valid lines of f, and the number of other lines. It ignores a last line without a newline, which is
// being written or was cut off by a power failure.
func (f file) read() (lines []Line, invalid int, err error) {
	r, err := os.Open(f.path)
	if err != nil {
		return nil, 0, err
	}
	defer r.Close()
	b, err := io.ReadAll(io.LimitReader(r, fileBytes+maxLine+2))
	if len(b) > fileBytes+maxLine+1 {
		invalid++ // the trail writes no file of this size
	}
	for text := range bytes.Lines(b[:bytes.LastIndexByte(b, '\n')+1]) {
		if l, err := parseLine(text[:len(text)-1]); err == nil {
			lines = append(lines, l)
		} else {
			invalid++
		}
	}
	return lines, invalid, err
}

// open creates the directory, and returns its newest valid entry and its size.
func (d files) open() (head Head, size int64, err error) {
	if err := os.MkdirAll(d.dir, 0o700); err != nil {
		return head, 0, err
	}
	list, size, err := listFiles(d.dir)
	for i := len(list) - 1; i >= 0 && head.Number == 0 && err == nil; i-- {
		var lines []Line
		if lines, _, err = list[i].read(); len(lines) > 0 {
			head = lines[len(lines)-1].head()
		}
	}
	return head, size, err
}

// append writes lines durably. It returns how many it has written, and the size of the trail.
func (d files) append(lines []Line) (written int, size int64, err error) {
	if err := os.MkdirAll(d.dir, 0o700); err != nil {
		return 0, 0, err
	}
	for {
		var list []file
		if list, size, err = listFiles(d.dir); err != nil || written == len(lines) {
			return written, size, err
		}
		f := file{path: filepath.Join(d.dir, fmt.Sprintf("%012d%s", lines[written].Number, fileSuffix))}
		if len(list) > 0 && list[len(list)-1].size < fileBytes {
			f = list[len(list)-1]
		}
		var text []byte
		n := written
		for ; n < len(lines) && f.size+int64(len(text)) < fileBytes; n++ {
			if size+int64(len(text)+len(lines[n].Text)) >= d.capacity {
				break
			}
			text = append(append(text, lines[n].Text...), '\n')
		}
		if n == written {
			return written, size, ErrFull
		}
		if err := d.write(f.path, text); err != nil {
			return written, size, err
		}
		written = n
	}
}

// write appends text to the file at path, after its last complete line.
func (d files) write(path string, text []byte) error {
	if free, err := d.free(d.dir); err != nil || free < reserveBytes {
		return errors.Join(err, fmt.Errorf("%s has only %d MiB free, which are left to the Raft log", d.dir, free>>20))
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer f.Close() // Sync has reported any error
	end, err := cutPartialLine(f)
	if err != nil {
		return err
	}
	if _, err = f.Write(text); err == nil {
		err = f.Sync()
	}
	if err == nil && end == 0 {
		err = atomicfile.SyncDir(d.dir)
	}
	if err != nil {
		return errors.Join(err, f.Truncate(end)) // the lines are written again later
	}
	return nil
}

// cutPartialLine removes what a power failure has left of a line, and returns the size of f.
func cutPartialLine(f *os.File) (int64, error) {
	end, err := f.Seek(0, io.SeekEnd)
	if err != nil || end == 0 {
		return 0, err
	}
	b := make([]byte, 1)
	if _, err := f.ReadAt(b, end-1); err != nil || b[0] == '\n' {
		return end, err
	}
	if b, err = io.ReadAll(io.NewSectionReader(f, 0, fileBytes+maxLine)); err != nil {
		return 0, err
	}
	end = int64(bytes.LastIndexByte(b, '\n') + 1)
	return end, f.Truncate(end)
}

// expire deletes the oldest file if it is older than Retention and the space is needed. The entry that announces the
// deletion is written first, unless the trail needs the space for it. A failure is repeated at the next tick.
func (t *Trail) expire() {
	if t.Status().Bytes <= t.files.capacity/2 {
		return
	}
	select {
	case t.reading <- struct{}{}:
		defer func() { <-t.reading }()
	default:
		return
	}
	list, _, err := listFiles(t.files.dir)
	if err != nil || len(list) < 2 || !t.ring && time.Since(list[0].modified) < Retention {
		return
	}
	if !t.ring {
		t.Add(Entry{
			Category: Audit, Action: actionExpire, Result: Done, User: t.host,
			Details: map[string]string{keptFrom: strconv.FormatUint(list[1].first, 10)},
		}, Source{Name: t.host, Trusted: true, Routine: true})
		t.store()
	}
	if os.Remove(list[0].path) == nil {
		t.mu.Lock()
		t.bytes -= list[0].size
		t.mu.Unlock()
		t.store()
	}
}
