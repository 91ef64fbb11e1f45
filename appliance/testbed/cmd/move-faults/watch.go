package main

import (
	"context"
	"path/filepath"
	"sync"
	"time"

	"bumpless/appliance/testbed/pair"
	"bumpless/migrate/qmp"
)

// watcher records when QEMU stops and resumes a guest. It occupies the QMP socket that the daemon would use, so nothing
// else can query that QEMU until the watcher is closed.
type watcher struct {
	q    *qmp.Client
	done chan struct{}

	mu               sync.Mutex
	stopped, resumed time.Time // the first STOP, and the first RESUME after it (or without a STOP)
}

func (h *harness) watch(ctx context.Context, host string, epoch uint64) (*watcher, error) {
	ctx, cancel := context.WithTimeout(ctx, pair.KillWait)
	defer cancel()
	q, err := qmp.Dial(ctx, filepath.Join(filepath.Dir(h.Runners[host].MoveSocket(pair.Guest, epoch)), "qmp.sock"))
	if err != nil {
		return nil, err
	}
	w := &watcher{q: q, done: make(chan struct{})}
	go w.listen()
	return w, nil
}

func (w *watcher) listen() {
	defer close(w.done)
	for e := range w.q.Events {
		w.mu.Lock()
		switch {
		case e.Name == "STOP" && w.stopped.IsZero():
			w.stopped, w.resumed = e.At, time.Time{}
		case e.Name == "RESUME" && w.resumed.IsZero():
			w.resumed = e.At
		}
		w.mu.Unlock()
	}
}

// close releases the QMP socket and returns the recorded times.
func (w *watcher) close() (stopped, resumed time.Time) {
	_ = w.q.Close() // safe to call twice
	<-w.done
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.stopped, w.resumed
}
