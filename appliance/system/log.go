package system

import (
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"
)

// The system log uses at most logFiles files of logSize bytes each.
const (
	logFiles = 8
	logSize  = 4 << 20
)

// logFile is a rotating log file. NAME is the newest file, followed by NAME.1 and so on.
type logFile struct {
	mu   sync.Mutex
	path string
	file *os.File
	size int64
	// dirty is true if lines have been written but not yet synced to disk.
	dirty bool
}

// syncInterval is how often the system log is synced to disk. It is short, because the last lines before a watchdog
// reset show its cause.
const syncInterval = time.Second

// syncLoop syncs new lines to disk every syncInterval. It never returns.
func (l *logFile) syncLoop() {
	for ; ; time.Sleep(syncInterval) {
		l.mu.Lock()
		file, dirty := l.file, l.dirty
		l.dirty = false
		l.mu.Unlock()
		if dirty {
			_ = file.Sync() // the file may have been rotated; disk errors are reported elsewhere
		}
	}
}

// Write appends p to the system log and never fails. If the disk is full or missing, it prints p on the kernel console.
func (l *logFile) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.write(p); err != nil {
		fmt.Printf("%s", p)
	}
	return len(p), nil
}

func (l *logFile) write(p []byte) error {
	if l.file != nil && l.size+int64(len(p)) > logSize {
		_ = l.file.Close() // all writes have already returned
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
		_ = os.Rename(name(i-1), name(i)) // the older files may not exist yet
	}
}

// maxTail is the maximum number of bytes that tail reads from the end of the file.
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
