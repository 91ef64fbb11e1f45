package raftlog

import (
	"errors"
	"fmt"
	"time"

	"bumpless/ha/raftlog/store"
)

// Health describes the problems of this host's Raft member. Each field is a message for the operator, or "" if there is
// no such problem.
type Health struct {
	// Waiting explains why this host is not an active member of the cluster, and what to do.
	Waiting string
	// Disk describes a problem of the disk that stores the Raft log.
	Disk string
	// SetAside names the folder in which this daemon has quarantined an unusable Raft log.
	SetAside string
	// OtherSite names the hosts whose Raft log belongs to another site.
	OtherSite string
	// Release is set if this release is too old for the features that the cluster uses.
	Release string
}

// Health returns the current problems of this host's Raft member.
func (l *Log) Health() Health {
	l.mu.Lock()
	defer l.mu.Unlock()
	h := l.health
	if err := l.replica.fsm.levelError(); err != nil {
		h.Release = err.Error()
	}
	return h
}

func (l *Log) setHealth(change func(*Health)) {
	l.mu.Lock()
	change(&l.health)
	l.mu.Unlock()
}

// openAny starts a Raft instance that stores its log on disk. If the disk fails or hangs, it starts an instance that
// keeps the log in memory instead.
func (l *Log) openAny() (*replica, error) {
	type result struct {
		r   *replica
		err error
	}
	opened := make(chan result, 1)
	go func() {
		r, err := l.openOnDisk(false)
		opened <- result{r, err}
	}()
	select {
	case o := <-opened:
		if o.err == nil {
			return o.r, nil
		}
		l.reportDiskFailure(o.err)
	case <-time.After(store.HungWrite):
		l.reportDiskFailure(fmt.Errorf("no response for %v", store.HungWrite))
		go func() { // close the log if it opens late after all; it is reopened once a test write succeeds
			if o := <-opened; o.err == nil {
				_ = o.r.close()
			}
		}()
	}
	return l.openInMemory()
}

// openOnDisk opens a replica on disk. It creates a new Raft log if there is none, or after it has quarantined a damaged
// or superseded log.
func (l *Log) openOnDisk(damaged bool) (r *replica, err error) {
	err = fmt.Errorf("%w: a write to raft.db failed", store.ErrDamaged)
	if !damaged {
		r, err = l.openReplica(l.cfg.Dir)
	}
	if errors.Is(err, store.ErrDamaged) || errors.Is(err, errSuperseded) {
		if err = l.quarantine(err); err == nil {
			r, err = l.openReplica(l.cfg.Dir)
		}
	}
	return r, err
}

func (l *Log) quarantine(cause error) error {
	reason, summary := cause.Error(), "it is damaged"
	if errors.Is(cause, errSuperseded) {
		summary = reason
	}
	folder, err := store.SetAside(l.cfg.Dir, reason, store.LogFiles...)
	if err != nil {
		return err
	}
	text := fmt.Sprintf("this host's Raft log was unusable and has been moved to %s (%s); "+
		"the host rejoins the site with a new log", folder, summary)
	l.setHealth(func(h *Health) { h.SetAside = text })
	l.cfg.Logger.Warn("quarantined an unusable Raft log", "folder", folder, "reason", reason)
	return nil
}

// probeInterval is how often store.Probe tests the disk.
const probeInterval = 5 * time.Second

// superviseDisk moves this host's Raft log into memory when the disk fails, and back to the disk when it works again.
func (l *Log) superviseDisk() {
	probed := make(chan error, 1)
	probing := false
	tick := time.NewTicker(probeInterval)
	defer tick.Stop()
	for {
		r := l.running()
		select {
		case <-l.ctx.Done():
			return
		case <-r.failed:
			l.fallBackToMemory(r, r.cause)
		case <-l.superseded:
			if l.newestLog().Supersedes(r.store.Lineage()) {
				l.restart(r, func() {})
			}
		case f := <-l.whileClosed:
			l.restart(r, f)
		case <-tick.C:
			if l.needsRestart(r) {
				l.restart(r, func() {})
			}
			if !probing { // start no second test write while the previous one may be blocked on a dead disk
				probing = true
				go func() { probed <- store.Probe(l.cfg.Dir) }()
			}
		case err := <-probed:
			probing = false
			l.handleProbe(r, err)
		}
	}
}

// fallBackToMemory immediately replaces the Raft instance r, whose disk has failed, with an instance that keeps its
// log in memory. The host must stay in the cluster, because it has to know the leader to renew its lease. The disk is
// tested again later.
func (l *Log) fallBackToMemory(r *replica, cause error) {
	l.reportDiskFailure(cause)
	next, err := l.openInMemory()
	if err != nil { // unexpected, because Raft has accepted the same settings before
		l.cfg.Logger.Error("cannot start an in-memory Raft replica", "error", err)
		l.reopen()
		return
	}
	l.use(next)
	l.damaged = errors.Is(cause, store.ErrDamaged)
	go func() { // closing may block on a dead disk
		if err := r.close(); err != nil {
			l.cfg.Logger.Warn("cannot close the Raft log", "error", err)
		}
	}()
}

// restart closes the Raft instance r, runs the callback between while the log is closed, and then starts a new
// instance.
func (l *Log) restart(r *replica, between func()) {
	if err := r.close(); err != nil {
		l.cfg.Logger.Warn("cannot close the Raft log", "error", err)
	}
	between()
	l.reopen()
}

// reopen starts a new Raft instance, with its log in memory if the disk is unusable. It retries until it succeeds or
// the Log is closed.
func (l *Log) reopen() {
	for {
		r, err := l.openAny()
		if err == nil {
			l.use(r)
			return
		}
		l.cfg.Logger.Error("cannot reopen the Raft log", "error", err)
		select {
		case <-l.ctx.Done():
			return
		case <-time.After(probeInterval):
		}
	}
}
