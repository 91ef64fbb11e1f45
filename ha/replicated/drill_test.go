package replicated

import (
	"strings"
	"testing"
)

// fromHost returns c with the given host as its requester.
func fromHost(host string, c Command) Command {
	c.By = Requester{Name: host, Role: RoleHost}
	return c
}

func TestTheSiteHasOneDrillAtATime(t *testing.T) {
	state := site(t).state
	hold := func(host string, number uint64, target string) Command {
		return fromHost(host, Command{
			HoldDrill: &HoldDrill{Number: number, Kind: "power", Target: target,
				RequestedBy: Requester{Name: "eva", Role: "ENGINEER"}},
		})
	}
	for _, step := range []struct {
		what string
		c    Command
		code Code
		text string
	}{
		{"the first one", hold("b", 1, "a"), "", ""},
		{"another one 3 s later", hold("c", 2, "b"), Busy, "run by host b"},
		{"the same number from another host", hold("c", 1, "a"), Busy, ""},
		{"the runner renews its hold", hold("b", 1, "a"), "", ""},
		{"another host ends it", fromHost("c", Command{EndDrill: &EndDrill{Number: 1}}), NotAllowed, ""},
		{"the leader takes it over", fromHost("c", Command{TakeDrill: &TakeDrill{Number: 1, From: "b"}}), "", ""},
		{"the former runner is back", hold("b", 1, "a"), Busy, "run by host c"},
		{"it is taken from the former runner again",
			fromHost("a", Command{TakeDrill: &TakeDrill{Number: 1, From: "b"}}), Stale, ""},
		{"the leader ends it", fromHost("c", Command{EndDrill: &EndDrill{Number: 1}}), "", ""},
		{"a duplicate of its first HoldDrill", hold("b", 1, "a"), Stale, ""},
		{"the next one", hold("c", 2, "b"), "", ""},
	} {
		next, r := Apply(state, step.c)
		if r.Code != step.code || !strings.Contains(r.Text, step.text) {
			t.Errorf("%s: %q %s; want %q with %q", step.what, r.Code, r.Text, step.code, step.text)
		}
		state = next
	}
	if d := state.Drill; !d.On() || d.Runner != "c" || d.Orphaned != "" {
		t.Errorf("at the end the drill is %+v; want the second one, by c", d)
	}
}

func TestOnlyOriginalMachineEndsDrill(t *testing.T) {
	for machine, want := range map[string][2]Code{"first": {"", ""}, "spare": {Busy, NotAllowed}} {
		state := site(t).state
		do := func(host string, c Command, want Code) {
			t.Helper()
			var r Result
			if state, r = Apply(state, fromHost(host, c)); r.Code != want {
				t.Fatalf("boot of the %s machine, entry %d: Apply() = %q (%s); want %q",
					machine, state.Index, r.Code, r.Text, want)
			}
		}
		admit := func(boot, machine string) Command {
			return Command{
				AdmitBoot: &AdmitBoot{Host: "b", Boot: boot, Hardware: []string{machine},
					PrevIndex: state.Hosts["b"].BootIndex},
			}
		}
		hold, end := Command{HoldDrill: &HoldDrill{Number: 1, Kind: "move",
			Target: "scada"}}, Command{EndDrill: &EndDrill{Number: 1}}
		do("a", admit("1", "first"), "")
		do("b", hold, "")
		do("a", admit("2", machine), "")
		do("b", hold, want[0])
		do("b", end, want[1])
		if state.Drill.On() {
			do("b", Command{TakeDrill: &TakeDrill{Number: 1, From: "b"}}, "")
			do("b", end, "")
		}
	}
}
