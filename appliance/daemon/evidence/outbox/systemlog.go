package outbox

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"strings"

	"bumpless/appliance/frontend/feed"
)

const (
	// maxLogBytes bounds the lines of the system log in one batch. A longer line is split.
	maxLogBytes = 32 << 10
	// maxLogFiles exceeds the number of files that an appliance keeps.
	maxLogFiles = 16
)

// systemLog is the path of a rotating log. Its older files have the suffixes .1, .2 and so on.
type systemLog string

// open returns the file with the given age, and its identity. The identity is a checksum of the first line, which
// contains a time: rotation changes the name, and reuses inode numbers. It returns nil if there is no such line yet.
func (l systemLog) open(age int) (f *os.File, id uint64) {
	path := string(l)
	if age > 0 {
		path = fmt.Sprintf("%s.%d", path, age)
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, 0
	}
	start := make([]byte, 256)
	n, _ := f.ReadAt(start, 0) // a short file is no error, and an unreadable file has no line
	first, _, complete := bytes.Cut(start[:n], []byte("\n"))
	if !complete && n < len(start) {
		f.Close()
		return nil, 0
	}
	return f, 1<<32 | uint64(crc32.ChecksumIEEE(first))
}

// end returns the position after the last line.
func (l systemLog) end() (p feed.Position) {
	if f, id := l.open(0); f != nil {
		defer f.Close()
		size, _ := f.Seek(0, io.SeekEnd) // after an error, the file is sent from its start
		p.LogFile, p.LogOffset = id, uint64(size)
	}
	return p
}

// read adds the lines after b.End to b, and advances b.End.
func (l systemLog) read(b *feed.Batch) {
	var newer uint64 // the file that follows the file with the current age
	for age := range maxLogFiles {
		f, id := l.open(age)
		if f == nil {
			continue
		}
		if id != b.End.LogFile {
			f.Close()
			newer = id
			continue
		}
		text := make([]byte, maxLogBytes)
		n, _ := f.ReadAt(text, int64(b.End.LogOffset)) // an unreadable part is skipped when the file is rotated
		f.Close()
		if end := bytes.LastIndexByte(text[:n], '\n') + 1; end > 0 || n < len(text) && newer == 0 {
			n = end // the rest is being written, or belongs to the next batch
		}
		for line := range strings.Lines(string(text[:n])) {
			b.Log = append(b.Log, strings.TrimSuffix(line, "\n"))
		}
		if b.End.LogOffset += uint64(n); n == 0 && newer != 0 {
			b.End.LogFile, b.End.LogOffset = newer, 0
		}
		return
	}
	if newer == 0 {
		return // only an appliance has a system log
	}
	if b.End.LogFile != 0 {
		b.Gaps = append(b.Gaps, feed.Gap{Stream: feed.Log})
	}
	b.End.LogFile, b.End.LogOffset = newer, 0
}
