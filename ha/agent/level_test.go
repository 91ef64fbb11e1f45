package agent

import (
	"testing"
	"time"

	"bumpless/ha/replicated"
)

func TestLevelIsRaisedAfterDelay(t *testing.T) {
	l := site(t)
	for _, host := range []string{"a", "b", "c", "w"} {
		l.do(asHost(host), replicated.Command{ReportLevel: &replicated.ReportLevel{Host: host, Level: 2}})
	}
	l.state.Index += newSiteEntries
	b := &bench{log: l, agent: New(Config{Self: "w", Role: replicated.Witness, Timing: DefaultTiming(), Level: 2}, 0)}
	b.step(1*s, StateChanged{State: l.state})
	b.step(2*s, LeadershipChanged{Leader: true, Term: 1})
	for at, want := range map[time.Duration]int{replicated.LevelRaiseDelay: 0, 2*s + replicated.LevelRaiseDelay: 1} {
		_, actions := Step(b.agent, at, Tick{})
		raised := 0
		for _, p := range find[Propose](actions) {
			if p.Command.SetLevel != nil && p.Command.SetLevel.Level == 2 {
				raised++
			}
		}
		if raised != want {
			t.Errorf("after %v the leader raises the level %d times; want %d", at-2*s, raised, want)
		}
	}
}
