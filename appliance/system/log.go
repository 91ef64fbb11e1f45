package system

import (
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"
)

// The log takes at most logFiles times logSize bytes of the data partition.
const (
	logFiles = 8
	logSize  = 4 << 20
)

// logFile is a bounded log: NAME, NAME.1 and so on, the newest first.
type logFile struct {
	mu   sync.Mutex
	path string
	file *os.File
	size int64
	// dirty: lines were written that a reset could still take.
	dirty bool
	to    *syslog // nil where the site has no server for it
}

// forward the log from now on; nil: no longer.
func (l *logFile) forward(to *syslog) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.to = to
}

func openLog(dir string) *logFile { return &logFile{path: dir + "/bumpless.log"} }

// keepEvery: what was logged before that outlives a reset. The last lines say why a
// watchdog fired.
const keepEvery = time.Second

// keep forces the log to the disk, for the life of the host.
func (l *logFile) keep() {
	for ; ; time.Sleep(keepEvery) {
		l.mu.Lock()
		file, dirty := l.file, l.dirty
		l.dirty = false
		l.mu.Unlock()
		if dirty {
			_ = file.Sync() // closed meanwhile, or a disk that fails: what it says comes by another way
		}
	}
}

// Write never fails its caller: without room or a disk the log goes to the kernel's
// console.
func (l *logFile) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.write(p); err != nil {
		fmt.Printf("%s", p)
	}
	if l.to != nil {
		for line := range strings.Lines(string(p)) {
			l.to.add(line)
		}
	}
	return len(p), nil
}

func (l *logFile) write(p []byte) error {
	if l.file != nil && l.size+int64(len(p)) > logSize {
		_ = l.file.Close() // its lines are written
		l.file = nil
		l.rotate()
	}
	if l.file == nil {
		f, err := os.OpenFile(l.path, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
		if err != nil {
			return err
		}
		info, err := f.Stat()
		if err != nil {
			return err
		}
		l.file, l.size = f, info.Size()
	}
	n, err := l.file.Write(p)
	l.size += int64(n)
	l.dirty = true
	return err
}

func (l *logFile) rotate() {
	name := func(i int) string {
		if i == 0 {
			return l.path
		}
		return fmt.Sprintf("%s.%d", l.path, i)
	}
	for i := logFiles - 1; i > 0; i-- {
		_ = os.Rename(name(i-1), name(i)) // the first times there are fewer
	}
}

// maxTail bounds what is read of the log's end, in bytes.
const maxTail = 256 << 10

// tail returns the newest lines.
func (l *logFile) tail(lines int) (string, error) {
	f, err := os.Open(l.path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return "", err
	}
	b := make([]byte, min(info.Size(), maxTail))
	if _, err := f.ReadAt(b, info.Size()-int64(len(b))); err != nil && err != io.EOF {
		return "", err
	}
	all := strings.SplitAfter(string(b), "\n")
	return strings.Join(all[max(0, len(all)-1-lines):], ""), nil
}
