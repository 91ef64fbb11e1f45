package replication

import (
	"io"
	"sync/atomic"
	"time"
)

// forward bytes between QEMU and the other host until one side ends, or the other host has left
// what QEMU sent without an answer for limit. It returns how long QEMU has waited for one.
func forward(qemu, remote io.ReadWriteCloser, limit time.Duration) time.Duration {
	var asked atomic.Int64 // since when an answer is waited for, in ns since 1970; 0: it is not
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

// closeBoth ends of which one has ended already.
func closeBoth(a, b io.Closer) {
	_ = a.Close()
	_ = b.Close()
}

// pass copies from one to the other until one of them ends, and calls came before each part is
// passed on.
func pass(to io.Writer, from io.Reader, came func()) {
	buffer := make([]byte, 64<<10)
	for {
		n, err := from.Read(buffer)
		if n > 0 {
			came()
			if _, err := to.Write(buffer[:n]); err != nil {
				return
			}
		}
		if err != nil {
			return
		}
	}
}
