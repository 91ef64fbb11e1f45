package agent

import (
	"time"

	"bumpless/ha/replicated"
)

// drillState records when this leader last saw the host that runs a drill renew its lock on the drill.
type drillState struct {
	number, renewed uint64
	at              time.Duration
}

// watchDrill takes over a drill if the host that runs it has failed. Such a drill may have left a host powered off, and
// it blocks other drills until it ends.
func (s *step) watchDrill() {
	d := s.state.Drill
	if !d.On() || d.Runner == s.cfg.Self && !d.Displaced {
		return // if this host is the runner, its restarted daemon finds the drill in the cluster state
	}
	if v := s.leader.drill; v.number != d.Number || v.renewed != d.Renewed {
		s.leader.drill = drillState{d.Number, d.Renewed, s.now}
		return
	}
	if s.now-s.leader.drill.at >= replicated.DrillSilence {
		take := replicated.TakeDrill{Number: d.Number, From: d.Runner}
		s.proposeHere(key("drill", d.Runner, d.Number), replicated.Command{TakeDrill: &take})
	}
}

// proposeHere proposes a command that is valid only in this leader's current term. It is never forwarded.
func (s *step) proposeHere(key string, c replicated.Command) {
	c.Version, c.By, c.Term = replicated.CommandVersion, s.requester(), s.leader.term
	s.emitThrottled(Propose{ProposalKey: key, LocalOnly: true, Command: c})
}
