package replicated

import (
	"reflect"
	"strings"
	"testing"
)

func TestMayForward(t *testing.T) {
	own, other := Requester{Name: "a", Role: RoleHost}, Requester{Name: "b", Role: RoleHost}
	user := Requester{Name: "erika", Role: "OPERATOR"}
	for _, c := range []struct {
		what    string
		command Command
		want    bool
	}{
		{"its own instance stopped", Command{By: own, ReportStopped: &ReportStopped{Host: "a"}}, true},
		{"another host's instance stopped", Command{By: own, ReportStopped: &ReportStopped{Host: "b"}}, false},
		{"another host's instance stopped, in a user's name",
			Command{By: user, ReportStopped: &ReportStopped{Host: "b"}}, false},
		{"in another host's name", Command{By: other, ReportStopped: &ReportStopped{Host: "b"}}, false},
		{"its health", Command{By: own, ReportHealth: &ReportHealth{Host: "a"}}, true},
		{"the end of its move", Command{By: own, FinishMove: &FinishMove{}}, true},
		{"the end of a move, in a user's name", Command{By: user, FinishMove: &FinishMove{}}, false},
		{"a user's move", Command{By: user, BeginMove: &BeginMove{}}, true},
		{"a move of its own", Command{By: own, BeginMove: &BeginMove{}}, false},
		{"a user's drain", Command{By: user, SetMaintenance: &SetMaintenance{}}, true},
		{"the end of a change of the timing", Command{By: own, SettleTiming: &SettleTiming{}}, false},
		{"the same in a user's name", Command{By: user, SettleTiming: &SettleTiming{}}, false},
		{"HostGone", Command{By: own, HostGone: &HostGone{}}, false},
		{"a user's configuration", Command{By: user, SetConfig: &SetConfig{}}, true},
		{"a configuration of its own", Command{By: own, SetConfig: &SetConfig{}}, false},
		{"its seal", Command{By: own, SetConfig: &SetConfig{Base: 1, Seal: "x"}}, true},
		{"its seal with settings", Command{By: own, SetConfig: &SetConfig{Base: 1, Seal: "x", Settings: "y"}}, false},
		{"a seal in another host's name", Command{By: other, SetConfig: &SetConfig{Base: 1, Seal: "x"}}, false},
		{"a drain together with HostGone", Command{By: user, SetMaintenance: &SetMaintenance{}, HostGone: &HostGone{}},
			false},
		{"a new start of the guest that only it may start", Command{By: own, Assign: &Assign{Guest: "scada", To: "a"}},
			true},
		{"the same in another host's name", Command{By: other, Assign: &Assign{Guest: "scada", To: "a"}}, false},
		{"the same in a user's name", Command{By: user, Assign: &Assign{Guest: "scada", To: "a"}}, false},
		{"its guest to another host", Command{By: own, Assign: &Assign{Guest: "scada", To: "b"}}, false},
		{"another host's guest to itself", Command{By: own, Assign: &Assign{Guest: "main1", To: "a"}}, false},
		{"a guest that runs nowhere to itself", Command{By: own, Assign: &Assign{Guest: "main2", To: "a"}}, false},
		{"a guest that is not known to itself", Command{By: own, Assign: &Assign{Guest: "x", To: "a"}}, false},
	} {
		l := site(t).place("scada", "a").place("main1", "b")
		if got := MayForward(l.state, "a", c.command); got != c.want {
			t.Errorf("%s: MayForward() = %v; want %v", c.what, got, c.want)
		}
	}
}

func TestAWitnessSubmitsOnlyHarmlessCommands(t *testing.T) {
	// The witness states that a server has authenticated the user.
	alice := Requester{Name: "alice", Role: roleMayForce, Via: "a"}
	drill := func(kind string) Command {
		return Command{By: asHost("w"), HoldDrill: &HoldDrill{Number: 1, Kind: kind, Target: "scada", RequestedBy: alice}}
	}
	for what, c := range map[string]struct {
		command Command
		want    bool
	}{
		"start":          {Command{By: alice, SetPower: &SetPower{Guest: "scada", To: PowerOn}}, true},
		"drain":          {Command{By: alice, SetMaintenance: &SetMaintenance{Host: "c", On: true}}, true},
		"move drill":     {drill(DrillMove), true},
		"forced drain":   {Command{By: alice, SetMaintenance: &SetMaintenance{Host: "c", On: true}, Force: true}, false},
		"stop":           {Command{By: alice, SetPower: &SetPower{Guest: "scada", To: PowerOff}}, false},
		"restart":        {Command{By: alice, SetPower: &SetPower{Guest: "scada", To: PowerRestart}}, false},
		"configuration":  {Command{By: alice, SetConfig: &SetConfig{Remove: []string{"main2"}}}, false},
		"removal":        {Command{By: alice, RemoveHost: &RemoveHost{Host: "c"}}, false},
		"revocation":     {Command{By: alice, RevokeCertificate: &RevokeCertificate{Serial: "1"}}, false},
		"failover drill": {drill(DrillFailover), false},
		"hang drill":     {drill(DrillHang), false},
	} {
		s := site(t).place("scada", "a").state
		_, r := Apply(s, c.command.From("w"))
		if refused := strings.Contains(r.Text, "is a witness"); refused == c.want {
			t.Errorf("%s through the witness = %q; want allowed = %v", what, r.Text, c.want)
		}
		if _, r := Apply(s, c.command.From("b")); c.command.HoldDrill == nil && strings.Contains(r.Text, "is a witness") {
			t.Errorf("%s through a server = %q", what, r.Text)
		}
	}
	if MayForward(site(t).state, "w", Command{By: asHost("w"), SetConfig: &SetConfig{Base: 1, Seal: "x"}}) {
		t.Error("MayForward() of a witness's seal = true; want false")
	}
	if MayForward(site(t).state, "w", Command{By: asHost("w"), PublishKey: &PublishKey{}}) {
		t.Error("MayForward() of a witness's firmware key = true; want false")
	}
}

func TestEventsNameTheHostThatSubmittedAUsersCommand(t *testing.T) {
	s := site(t).place("scada", "a").state
	for _, by := range []Requester{{Name: "alice", Role: roleMayForce, Via: "a"}, asHost("a")} {
		c := Command{By: asHost("b"), HoldDrill: &HoldDrill{Number: 1, Kind: DrillLink, Target: "c", RequestedBy: by}}
		next, r := Apply(s, c.From("b"))
		if got := next.Events[len(next.Events)-1].By; !r.OK() || got.Name != by.Name || got.Via != "b" {
			t.Errorf("the drill's event is by %+v (%s); want %s via b", got, r.Text, by.Name)
		}
		d := next.Drill
		if !d.Injects("b", "c", "lan_a", "") || d.Injects("a", "c", "lan_a", "") || d.Injects("b", "a", "lan_a", "") ||
			d.Injects("b", "c", DrillHang, "") || d.Injects("b", "a", DrillFailover, "scada") {
			t.Errorf("drill %+v: want only the LAN faults of host c, from host b", d)
		}
	}
}

func TestEveryPayloadIsDeclared(t *testing.T) {
	payloads := 0
	for _, f := range reflect.VisibleFields(reflect.TypeFor[Command]()) {
		if f.Type.Kind() != reflect.Pointer || f.Name == "Observations" {
			continue
		}
		payloads++
		if k := kinds[f.Type]; k == nil || k.featureLevel() < 1 || k.featureLevel() > MaxLevel {
			t.Errorf("Command.%s has no declaration with a valid feature level", f.Name)
		}
	}
	if payloads != len(kinds) {
		t.Errorf("Command has %d payloads, but %d are declared", payloads, len(kinds))
	}
}
