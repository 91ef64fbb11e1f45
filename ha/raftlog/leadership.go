package raftlog

import (
	"time"

	"bumpless/ha/replicated"

	"github.com/hashicorp/raft"
)

func (r *replica) leads() (term, barrier uint64) {
	if r.disconnected.Load() {
		return 0, 0
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.ready, r.barrier
}

// watchLeadership notifies subscribers when this host gains or loses the Raft leadership. It announces a loss
// immediately, but a gain only after the host has applied all entries of earlier leaders.
func (r *replica) watchLeadership() {
	changes := r.raft.LeaderCh()
	retry := time.NewTimer(0)
	<-retry.C
	failed := r.failed
	defer r.announceLoss()
	for {
		select {
		case <-r.stop:
			return
		case <-failed:
			return
		case <-changes:
		case <-retry.C:
		}
		// Raft's LeaderCh keeps only the newest value, so losing and regaining the leadership can arrive as a single
		// true. Compare the Raft terms to detect that case.
		leading := r.raft.State() == raft.Leader
		if term, _ := r.leads(); term != 0 && (!leading || r.raft.CurrentTerm() != term) {
			r.announceLoss()
		}
		if term, _ := r.leads(); leading && term == 0 && !r.becomeReady() {
			retry.Reset(r.log.stream.timeouts.election() / 4)
		}
	}
}

func (r *replica) announceLoss() {
	r.mu.Lock()
	led := r.ready != 0
	r.ready, r.barrier = 0, 0
	r.mu.Unlock()
	if led {
		r.log.hub.leader(Leadership{})
	}
}

// becomeReady runs a Raft barrier, which applies all entries of earlier leaders, and then announces that this host is
// the leader. Propose rejects commands until then, so the barrier is the last entry in the Raft log at that point.
func (r *replica) becomeReady() bool {
	term := r.raft.CurrentTerm()
	if err := r.raft.Barrier(4 * r.log.stream.timeouts.election()).Error(); err != nil {
		return r.raft.State() != raft.Leader // nothing to retry when no longer leading
	}
	if err := r.fsm.levelError(); err != nil {
		r.log.cfg.Logger.Warn("this release is too old to lead the site; transferring the leadership", "reason", err)
		return r.raft.LeadershipTransfer().Error() == nil
	}
	if r.fsm.current().Site.ID != r.store.Lineage().ID && !r.beginSite() {
		return false
	}
	if r.raft.State() != raft.Leader || r.raft.CurrentTerm() != term {
		return false
	}
	r.mu.Lock()
	r.ready, r.barrier = term, r.raft.LastIndex()
	r.mu.Unlock()
	r.log.hub.leader(Leadership{Leads: true, Term: term})
	return true
}

// beginSite commits the command that assigns the ID of a new or recovered log, and reports whether that succeeded.
func (r *replica) beginSite() bool {
	site := r.log.newSite(r)
	b, err := replicated.Command{
		By:        replicated.Requester{Name: r.self.Name(), Role: replicated.RoleHost, AtMs: time.Now().UnixMilli()},
		BeginSite: &site,
	}.Encode()
	if err != nil {
		r.log.cfg.Logger.Error("cannot encode the command that assigns the site ID", "error", err)
		return false
	}
	future := r.raft.Apply(b, r.log.stream.timeouts.apply())
	return future.Error() == nil && future.Response().(replicated.Result).OK()
}
