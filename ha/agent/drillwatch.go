package agent

import (
	"time"

	"bumpless/ha/replicated"
)

// drillView is when this leader saw the conductor of the site's drill speak last.
type drillView struct {
	number, renewed uint64
	at              time.Duration
}

// watchDrill takes over a drill whose conductor was lost: it may have left a host switched off,
// and no other drill begins before it has ended.
func (s *step) watchDrill() {
	d := s.state.Drill
	if !d.On() || d.Runner == s.cfg.Self && !d.Displaced {
		return // a restarted daemon of this host finds its drill in the log
	}
	if v := s.leader.drill; v.number != d.Number || v.renewed != d.Renewed {
		s.leader.drill = drillView{d.Number, d.Renewed, s.now}
		return
	}
	if s.now-s.leader.drill.at >= replicated.DrillSilence {
		s.proposeHere(key("drill", d.Runner, d.Number), replicated.Command{TakeDrill: &replicated.TakeDrill{Number: d.Number, From: d.Runner}})
	}
}

// proposeHere enters what only this leader may say, in this leadership, into its own log.
func (s *step) proposeHere(key string, c replicated.Command) {
	c.Version, c.By, c.Term = replicated.CommandVersion, s.order(), s.leader.term
	s.again(Propose{ProposalKey: key, LocalOnly: true, Command: c})
}
