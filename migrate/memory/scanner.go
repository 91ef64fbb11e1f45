package memory

import (
	"os"
	"time"

	"bumpless/migrate/stream"
)

// scanInterval is how often a Scanner hashes a sample of the guest's pages. A page counts as frequently written if it
// has changed within the last one to two intervals.
const scanInterval = 500 * time.Millisecond

// Scanner finds a guest's hot spots, the pages that it keeps writing, until its migration stream
// begins. It keeps the guest's memory file open.
type Scanner struct {
	pid    int
	memory *File
	stop   chan struct{}
	result chan scanned
}

// scanned is the result of one scan.
type scanned struct {
	spots *Hotspots
	err   error
}

// StartScanner starts scanning the memory file of a QEMU process. It returns nil if the process shares no such file.
func StartScanner(pid int) (*Scanner, error) { return startScanner(pid, scanInterval) }

func startScanner(pid int, every time.Duration) (*Scanner, error) {
	memory, err := open(pid, os.O_RDONLY)
	if memory == nil || err != nil {
		return nil, err
	}
	l := &Scanner{pid: pid, memory: memory, stop: make(chan struct{}), result: make(chan scanned, 1)}
	go func() { l.result <- l.watch(every) }()
	return l, nil
}

// watch repeatedly hashes a sample of the guest's pages until stop is closed, and returns the second-to-last set of
// hashes. Pages that differ from these hashes will count as frequently written. The last set may be too recent to
// reveal pages that are written only occasionally. Compared with a much older set, nearly every page would appear
// changed.
func (l *Scanner) watch(every time.Duration) scanned {
	var before, last scanned
	for {
		before = last
		if last.spots, last.err = FindHotspots(l.memory); last.err != nil {
			return last
		}
		select {
		case <-l.stop:
			if before.spots == nil {
				return last
			}
			return before
		case <-time.After(every):
		}
	}
}

// end stops the scanning and returns its result.
func (l *Scanner) end() (*Hotspots, error) {
	close(l.stop)
	found := <-l.result
	return found.spots, found.err
}

// Find stops the Scanner and determines which of the guest's RAM blocks the memory file holds. It returns the file, and
// the samples that detect frequently written regions. It returns nil if there is no file or the file matches no block.
func (l *Scanner) Find(blocks []stream.Block) (*File, *Hotspots, error) {
	if l == nil {
		return nil, nil, nil
	}
	spots, err := l.end()
	if err == nil {
		err = l.memory.Find(blocks)
	}
	if err != nil || l.memory.block < 0 {
		l.memory.Close()
		return nil, nil, err
	}
	return l.memory, spots, nil
}

// Discard stops the Scanner and closes its file. It does nothing for a nil Scanner.
func (l *Scanner) Discard() {
	if l != nil {
		close(l.stop)
		<-l.result
		l.memory.Close()
	}
}

// ScannerOf returns a Scanner for the QEMU process pid. It reuses expected, a Scanner that was started in advance, if
// that is for the same process. Otherwise it discards expected and starts a new Scanner.
func ScannerOf(pid int, expected *Scanner) (*Scanner, error) {
	if expected != nil && expected.pid == pid {
		return expected, nil
	}
	expected.Discard()
	return StartScanner(pid)
}
