package replication

import (
	"io"
	"sync/atomic"
	"time"
)

// forward copies bytes between QEMU and the other host until either side closes, or until a request from QEMU has
// been unanswered for limit. It returns how long QEMU had been waiting at that point.
func forward(qemu, remote io.ReadWriteCloser, limit time.Duration) time.Duration {
	var asked atomic.Int64 // Unix time in ns of the oldest unanswered request; 0 if there is none
	waits := func() time.Duration {
		if since := asked.Load(); since != 0 {
			return time.Since(time.Unix(0, since))
		}
		return 0
	}
	ended := make(chan struct{}, 2)
	go func() {
		pass(remote, qemu, func() { asked.CompareAndSwap(0, time.Now().UnixNano()) })
		ended <- struct{}{}
	}()
	go func() { pass(qemu, remote, func() { asked.Store(0) }); ended <- struct{}{} }()
	ticker := time.NewTicker(limit / 10)
	defer ticker.Stop()
	for waits() <= limit {
		select {
		case <-ended:
			closeBoth(qemu, remote)
			return waits()
		case <-ticker.C:
		}
	}
	closeBoth(qemu, remote)
	return waits()
}

// closeBoth closes both ends of a forwarded connection. It ignores errors, because one end is usually closed already.
func closeBoth(a, b io.Closer) {
	_ = a.Close()
	_ = b.Close()
}

// pass copies data until the reader or the writer fails. It calls onData before it writes each chunk.
func pass(to io.Writer, from io.Reader, onData func()) {
	buffer := make([]byte, 64<<10)
	for {
		n, err := from.Read(buffer)
		if n > 0 {
			onData()
			if _, err := to.Write(buffer[:n]); err != nil {
				return
			}
		}
		if err != nil {
			return
		}
	}
}
