package raftlog

import (
	"errors"
	"fmt"
	"time"

	"bumpless/ha/raftlog/store"
)

// Health of this host's part in the log, in words for people; each is "" when all is well.
type Health struct {
	// Waiting says what keeps this host out of the site's log, and what helps.
	Waiting string
	// Disk says what is wrong with the disk under the log.
	Disk string
	// SetAside says where a damaged log was put when this daemon found it.
	SetAside string
	// OtherSite names hosts that have another site's log.
	OtherSite string
	// Release says that this release is too old for the site's log.
	Release string
}

// Health returns what is wrong with this host's part in the log.
func (l *Log) Health() Health {
	l.mu.Lock()
	defer l.mu.Unlock()
	h := l.health
	if err := l.replica.fsm.understands(); err != nil {
		h.Release = err.Error()
	}
	return h
}

func (l *Log) say(change func(*Health)) {
	l.mu.Lock()
	change(&l.health)
	l.mu.Unlock()
}

// openAny opens the log on disk, or follows it in memory while the disk does not serve.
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
		l.diskTrouble(o.err)
	case <-time.After(store.HungWrite):
		l.diskTrouble(fmt.Errorf("it has not answered for %v", store.HungWrite))
		go func() { // it is opened again when a probe comes to its end
			if o := <-opened; o.err == nil {
				_ = o.r.close()
			}
		}()
	}
	return l.openInMemory()
}

// openOnDisk opens the log there; a new one where there is none, or where it is damaged.
func (l *Log) openOnDisk(damaged bool) (r *replica, err error) {
	err = fmt.Errorf("%w: it could not be written", store.ErrDamaged)
	if !damaged {
		r, err = l.openReplica(l.cfg.Dir)
	}
	if errors.Is(err, store.ErrDamaged) {
		if err = l.setLogAside(err.Error()); err == nil {
			r, err = l.openReplica(l.cfg.Dir)
		}
	}
	return r, err
}

func (l *Log) setLogAside(why string) error {
	folder, err := store.SetAside(l.cfg.Dir, why, store.WholeLog...)
	if err != nil {
		return err
	}
	text := fmt.Sprintf("this host's log was not usable and is kept in %s (%s); the host takes part with a new one", folder, why)
	l.say(func(h *Health) { h.SetAside = text })
	l.cfg.Logger.Warn("the log was set aside", "folder", folder, "reason", why)
	return nil
}

// probeEvery is how often the disk is tried, see probe.
const probeEvery = 5 * time.Second

// keep replaces a replica whose disk has failed, and goes back to the disk when it serves.
func (l *Log) keep() {
	probed := make(chan error, 1)
	probing := false
	tick := time.NewTicker(probeEvery)
	defer tick.Stop()
	for {
		r := l.running()
		select {
		case <-l.ctx.Done():
			return
		case <-r.failed:
			l.replace(r, r.cause)
		case f := <-l.between:
			l.restart(r, f)
		case <-tick.C:
			if l.needsRestart(r) {
				l.restart(r, func() {})
			}
			if !probing { // a dead disk may hold the last one for ever
				probing = true
				go func() { probed <- store.Probe(l.cfg.Dir) }()
			}
		case err := <-probed:
			probing = false
			l.judgeDisk(r, err)
		}
	}
}

// replace the replica by one in memory at once: this host needs a lease, and so the leader's
// name. The disk is tried again by the next probe.
func (l *Log) replace(r *replica, cause error) {
	l.diskTrouble(cause)
	next, err := l.openInMemory()
	if err != nil { // raft did not take its configuration, which it has taken before
		l.cfg.Logger.Error("follow the log in memory", "error", err)
		l.reopen()
		return
	}
	l.use(next)
	l.damaged = errors.Is(cause, store.ErrDamaged)
	go func() { // a dead disk may hold it for long
		if err := r.close(); err != nil {
			l.cfg.Logger.Warn("close the log", "error", err)
		}
	}()
}

// restart closes r, calls between, and opens the next replica.
func (l *Log) restart(r *replica, between func()) {
	if err := r.close(); err != nil {
		l.cfg.Logger.Warn("close the log", "error", err)
	}
	between()
	l.reopen()
}

// reopen never leaves this host without a replica: one in memory needs nothing.
func (l *Log) reopen() {
	for {
		r, err := l.openAny()
		if err == nil {
			l.use(r)
			return
		}
		l.cfg.Logger.Error("open the log again", "error", err)
		select {
		case <-l.ctx.Done():
			return
		case <-time.After(probeEvery):
		}
	}
}
