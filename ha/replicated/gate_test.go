package replicated

import (
	"strings"
	"testing"
)

// interrupting returns each command that interrupts the guest, which runs on host.
func (l *log) interrupting(guest, host string) map[string]Command {
	drill := func(kind, target string) Command {
		return Command{HoldDrill: &HoldDrill{Number: l.state.Drill.Number + 1, Kind: kind, Target: target}}
	}
	return map[string]Command{
		"move":           l.moveTo(guest, "c"),
		"stop":           {SetPower: &SetPower{Guest: guest, To: PowerOff}},
		"restart":        {SetPower: &SetPower{Guest: guest, To: PowerRestart}},
		"drain":          {SetMaintenance: &SetMaintenance{Host: host, On: true}},
		"revoke":         {RevokeCertificate: &RevokeCertificate{Serial: "1" + host, Host: host}},
		"drill move":     drill(DrillMove, guest),
		"drill link":     drill("link", host),
		"drill failover": drill(DrillFailover, guest),
		"drill power":    drill(DrillPower, host),
		"drill hang":     drill(DrillHang, host),
	}
}

// observing returns c as a command from the given user, with Observations of the guests main1 and main2 attached.
func (l *log) observing(c Command, by Requester, main1, main2 Ability) Command {
	c.Observations = &Observations{Index: l.state.Index, Guests: map[string]Ability{"main1": main1, "main2": main2}}
	if c.HoldDrill != nil {
		c.HoldDrill.RequestedBy = by
	}
	return c
}

func TestGate(t *testing.T) {
	hung, unknown := Ability{Obstacle: "it is silent", Unable: true}, Ability{Obstacle: "no server answers"}
	for _, c := range []struct {
		name         string
		main1, main2 Ability
		by           Requester
		force        bool
		want         Code
		forced       bool
	}{
		{name: "the partner is able", by: operator},
		{name: "the partner has hung", main2: hung, by: engineer, want: PartnerDown},
		{name: "the partner is unknown", main2: unknown, by: operator, want: PartnerDown},
		{name: "both have hung", main1: hung, main2: hung, by: operator},
		{name: "the guest is unknown", main1: unknown, main2: hung, by: operator, want: PartnerDown},
		{name: "a relay is able", main1: Ability{External: true}, main2: hung, by: operator},
		{name: "the relay is not able", main1: Ability{External: true, ExternalObstacle: "lost"}, main2: hung,
			by: operator, want: PartnerDown},
		{name: "an operator forces", main2: hung, by: operator, force: true, want: NotAllowed},
		{name: "an engineer forces", main2: hung, by: engineer, force: true, forced: true},
		{name: "there is nothing to force", by: engineer, force: true},
	} {
		for verb := range runningPartners(t).interrupting("main1", "a") {
			l := runningPartners(t)
			command := l.observing(l.interrupting("main1", "a")[verb], c.by, c.main1, c.main2)
			command.Force = c.force
			r := l.try(c.by, command)
			if r.Code != c.want || r.Code == PartnerDown && !containsAll(r.Text, "main2", c.main2.Obstacle, "--force") {
				t.Errorf("%s: %s = %+v; want the code %q, with the partner, the reason and --force", c.name, verb, r, c.want)
			}
			last := l.state.Events[len(l.state.Events)-1]
			recorded := last.Kind == EventGateForced && last.By == c.by && containsAll(last.Text, c.by.Name, hung.Obstacle)
			if recorded != c.forced {
				t.Errorf("%s: after %s, the last event is %+v; want the use of --force: %v", c.name, verb, last, c.forced)
			}
		}
	}
}

func containsAll(text string, parts ...string) bool {
	for _, part := range parts {
		if !strings.Contains(text, part) {
			return false
		}
	}
	return true
}

// Two hosts each see that both guests of a redundant pair are able to trip, and each host proposes to interrupt one of
// the guests. The two commands are committed one after the other.
func TestConcurrentCommandsDoNotInterruptBothPartners(t *testing.T) {
	for _, first := range []string{"move", "stop", "restart", "drill move", "drill failover", "drill power"} {
		for then := range runningPartners(t).interrupting("main2", "b") {
			l := runningPartners(t)
			a := l.observing(l.interrupting("main1", "a")[first], engineer, Ability{}, Ability{})
			b := l.observing(l.interrupting("main2", "b")[then], engineer, Ability{}, Ability{})
			l.do(engineer, a)
			if l.try(engineer, b).OK() {
				t.Errorf("%s of main2 is accepted after %s of main1; want it refused", then, first)
			}
		}
	}
}

func TestObservationsDoNotCoverANewerInstance(t *testing.T) {
	l := runningPartners(t)
	stop := l.observing(l.interrupting("main1", "a")["stop"], operator, Ability{}, Ability{})
	l.do(asHost("b"), Command{Assign: &Assign{Guest: "main2", To: "b", Epoch: 1}})
	if r := l.try(operator, stop); r.Code != PartnerDown {
		t.Errorf("stop after a restart of the partner = %+v; want it refused", r)
	}
}

func TestGuestWithoutPartner(t *testing.T) {
	for verb := range site(t).interrupting("scada", "a") {
		l := site(t).place("scada", "a")
		stops := verb == "drill failover" || verb == "drill power" || verb == "drill hang"
		if r := l.try(operator, l.interrupting("scada", "a")[verb]); r.OK() == stops {
			t.Errorf("%s = %+v; want it refused: %v", verb, r, stops)
		}
	}
}

func TestForcedDrainAppliesToItsMovesUntilItEnds(t *testing.T) {
	l := runningPartners(t)
	l.do(operator, l.interrupting("main2", "b")["stop"])
	drain := l.interrupting("main1", "a")["drain"]
	drain.Force = true
	l.do(engineer, drain)
	moved, _ := Apply(l.state, Command{By: asHost("c"), BeginMove: l.moveTo("main1", "c").BeginMove})
	if o := moved.Moves["main1"].Override; !o.Covers("main1") || o.By != engineer {
		t.Errorf("the leader's move has the override %+v; want the engineer's", o)
	}
	l.do(operator, Command{SetMaintenance: &SetMaintenance{Host: "a"}})
	if r := l.try(asHost("c"), l.moveTo("main1", "c")); r.Code != PartnerDown {
		t.Errorf("a move after the drain = %+v; want it refused", r)
	}
}

func (l *log) moveTo(guest, host string) Command {
	epoch := l.state.Guests[guest].Epoch
	return Command{BeginMove: &BeginMove{ID: MoveID(guest, epoch+1), Guest: guest, To: host, Epoch: epoch}}
}

func runningPartners(t *testing.T) *log {
	return site(t).place("main1", "a").place("main2", "b")
}
