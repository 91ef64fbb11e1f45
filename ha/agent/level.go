package agent

import (
	"fmt"

	"bumpless/ha/replicated"
)

// newSiteEntries is the number of Raft entries below which a site counts as new. Bootstrapping takes about 20 entries.
// A new site has no earlier release to roll back to, so its feature level is raised without the usual delay.
const newSiteEntries = 200

// reportLevel proposes the feature level that this release supports, unless the cluster state already has it.
func (s *step) reportLevel() {
	if h, known := s.state.Hosts[s.cfg.Self]; known && h.Level != s.cfg.level() {
		report := replicated.ReportLevel{Host: s.cfg.Self, Level: s.cfg.level()}
		s.propose("level/"+s.cfg.Self, replicated.Command{ReportLevel: &report})
	}
}

// raiseLevel raises the site's feature level once all hosts have supported a higher level for long enough.
// It runs on the leader.
func (s *step) raiseLevel() {
	least, _ := s.state.LeastLevel()
	if least <= s.state.Level {
		s.leader.levelSince = s.now
		return
	}
	rests := replicated.LevelRaiseDelay
	if s.state.Index-s.state.Site.Index < newSiteEntries {
		rests = replicated.NewSiteLevelRaiseDelay
	}
	if s.now-s.leader.levelSince >= rests {
		s.propose(fmt.Sprintf("level/%d", least), replicated.Command{SetLevel: &replicated.SetLevel{Level: least}})
	}
}

func (c Config) level() int {
	if c.Level == 0 {
		return replicated.MaxLevel
	}
	return c.Level
}
