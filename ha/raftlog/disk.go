package raftlog

import (
	"errors"
	"fmt"
	"syscall"
	"time"

	"bumpless/ha/raftlog/store"
)

// inMemoryNote explains to the operator what a failed disk means for this host.
const inMemoryNote = "; this host keeps the Raft log in memory and does not vote; its guests keep running"

func (l *Log) reportDiskFailure(err error) {
	text := l.diskText(err) + inMemoryNote
	l.setHealth(func(h *Health) { h.Disk = text })
	l.cfg.Logger.Error("cannot store the Raft log on disk", "dir", l.cfg.Dir, "error", err)
}

// handleProbe updates Health with the result of a test write to the disk. A full disk is only reported, because the
// Raft log has preallocated space. After any other error, a leader transfers its leadership to another host.
func (l *Log) handleProbe(r *replica, err error) {
	var slow *store.SlowError
	switch {
	case r.self.Volatile() && (err == nil || errors.Is(err, syscall.ENOSPC) || errors.As(err, &slow)):
		l.backToDisk(r)
	case r.self.Volatile():
		l.setHealth(func(h *Health) {
			h.Disk = l.diskText(err) + inMemoryNote
		})
	case err == nil:
		l.setHealth(func(h *Health) { h.Disk = "" })
	case errors.Is(err, syscall.ENOSPC):
		l.setHealth(func(h *Health) {
			h.Disk = l.diskText(err) + "; free some space before the Raft log uses up its reserve"
		})
	case errors.As(err, &slow):
		l.diskSlow(r, slow.Took)
	default:
		l.setHealth(func(h *Health) { h.Disk = l.diskText(err) })
		l.transferLeadership(r)
	}
}

func (l *Log) diskText(err error) string {
	return fmt.Sprintf("the disk under %s is not writable: %v", l.cfg.Dir, err)
}

// backToDisk starts a Raft instance that stores its log on disk again. If that succeeds, it closes old, the instance
// that kept the log in memory while the disk was broken.
func (l *Log) backToDisk(old *replica) {
	r, err := l.openOnDisk(l.damaged)
	if err != nil {
		l.setHealth(func(h *Health) { h.Disk = l.diskText(err) })
		return
	}
	l.damaged = false
	l.use(r)
	l.setHealth(func(h *Health) { h.Disk = "" })
	l.cfg.Logger.Info("the Raft log is stored on disk again", "member", string(r.self))
	if err := old.close(); err != nil {
		l.cfg.Logger.Warn("cannot close the in-memory Raft log", "error", err)
	}
}

// diskSlow reports a slow disk and transfers the leadership, because the leader's disk delays every command.
func (l *Log) diskSlow(r *replica, took time.Duration) {
	text := fmt.Sprintf("the disk under %s is slow (%v), which delays requests while this host is the leader",
		l.cfg.Dir, &store.SlowError{Took: took})
	l.setHealth(func(h *Health) { h.Disk = text })
	l.cfg.Logger.Warn("the disk that stores the Raft log is slow", "took", took)
	l.transferLeadership(r)
}

// minTransferInterval is the minimum time between two leadership transfers that disk problems cause.
const minTransferInterval = time.Minute

func (l *Log) transferLeadership(r *replica) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if term, _ := r.leads(); term == 0 || time.Since(l.lastTransfer) < minTransferInterval {
		return
	}
	l.lastTransfer = time.Now()
	go func() { // the transfer may block on the disk
		if err := r.raft.LeadershipTransfer().Error(); err != nil {
			l.cfg.Logger.Info("cannot transfer the Raft leadership to another host", "error", err)
		}
	}()
}
