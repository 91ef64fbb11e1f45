package replicated

import (
	"bumpless/ha/plan"
	"reflect"
	"strings"
	"testing"
)

// three returns the typical site of two servers and a witness, with the hosts in out taken out of service.
func three(t testing.TB, out ...string) State {
	l := &log{t: t, state: NewState()}
	l.configure(settings("site", server("a"), server("b"), HostSpec{Name: "w", Role: Witness}))
	for _, name := range out {
		l.maintain(name)
	}
	return l.state
}

func TestDrainKeepsQuorum(t *testing.T) {
	drain := func(by Requester, host string, force bool) Command {
		return Command{By: by, SetMaintenance: &SetMaintenance{Host: host, On: true}, Force: force}
	}
	for _, c := range []struct {
		what        string
		state       State
		unreachable []string
		request     Command
		code        Code
		text        string
	}{
		{"the first host", three(t), nil, drain(operator, "a", false), "", ""},
		{"the same host again", three(t, "a"), nil, drain(operator, "a", false), "", ""},
		{"the witness beside a server", three(t, "a"), nil, drain(operator, "w", false), NoQuorum,
			"with a out of service too, 1 of 3 hosts would be left in service and 2 are needed: " +
				"the guests would be killed; run `bumpless host resume a` first"},
		{"the other server", three(t, "a"), nil, drain(engineer, "b", false), NoQuorum, "1 of 3 hosts"},
		{"an operator forces it", three(t, "a"), nil, drain(operator, "b", true), NotAllowed,
			"--force needs the role ENGINEER"},
		{"an engineer forces it", three(t, "a"), nil, drain(engineer, "b", true), "", ""},
		{"a host while another is unreachable", three(t), []string{"a"}, drain(operator, "w", false), NoQuorum,
			"with a not answering, 1 of 3 hosts would be left in service and 2 are needed: " +
				"the guests would be killed; bring another host back first"},
		{"the unreachable host itself", three(t), []string{"a"}, drain(operator, "a", false), "", ""},
		{"the second of four", site(t).maintain("a").state, nil, drain(operator, "b", false), NoQuorum,
			"2 of 4 hosts would be left in service and 3 are needed"},
		{"back into service", three(t, "a", "b"), nil,
			Command{By: operator, SetMaintenance: &SetMaintenance{Host: "a"}}, "", ""},
		{"no such host", three(t, "a"), nil, drain(operator, "x", false), "", ""}, // Apply refuses it
		{"another command", three(t, "a"), nil,
			Command{By: operator, SetPower: &SetPower{Guest: "scada", To: PowerOff}}, "", ""},
	} {
		r := Admit(c.state, c.unreachable, c.request)
		if r == nil {
			r = &Refusal{}
		}
		if r.Code != c.code || !strings.Contains(r.Text, c.text) {
			t.Errorf("%s: Admit() = %q, %q; want %q with %q", c.what, r.Code, r.Text, c.code, c.text)
		}
	}
}

// During an upgrade, hosts of two releases apply the same Raft log and must reach the same state.
func TestApplyDoesNotCheckQuorum(t *testing.T) {
	s := three(t, "a")
	plain, r := Apply(s, Command{By: engineer, SetMaintenance: &SetMaintenance{Host: "b", On: true}})
	if !r.OK() || plain.Hosts["b"].Service != plan.Maintenance {
		t.Errorf("Apply() = %+v, b is %s; want b in maintenance", r, plain.Hosts["b"].Service)
	}
	if forced, _ := Apply(s, Command{By: engineer,
		SetMaintenance: &SetMaintenance{Host: "b", On: true}, Force: true}); !reflect.DeepEqual(forced, plain) {
		t.Error("Force changed the resulting state, so it would differ from an earlier release")
	}
}

func TestWithoutReportsRemainingQuorum(t *testing.T) {
	for _, c := range []struct {
		what    string
		state   State
		enough  bool
		caution string
	}{
		{"one of three", three(t, "a"), true, "no other host may fail until it is back"},
		{"two of three", three(t, "a", "w"), false,
			"with w out of service too, 1 of 3 hosts would be left in service and 2 are needed"},
		{"one of five", func() State {
			l := site(t)
			l.do(asHost("a"), Command{AddHost: &AddHost{HostSpec: HostSpec{Name: "d", Role: Server}}})
			return l.maintain("a").state
		}(), true, ""},
	} {
		caution, enough := c.state.Without("a")
		if enough != c.enough || !strings.HasPrefix(caution, c.caution) || (caution == "") != (c.caution == "") {
			t.Errorf("%s: Without(a) = %q, %v; want %q, %v", c.what, caution, enough, c.caution, c.enough)
		}
	}
}
