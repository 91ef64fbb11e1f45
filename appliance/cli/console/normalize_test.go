package console

import (
	"strings"
	"testing"

	"bumpless/appliance/api/apitest"
)

func TestNormalize(t *testing.T) {
	for _, c := range []struct{ line, want string }{
		{"guests", "guests"},
		{"GUESTS", "guests"},
		{"Host drain host-a --reason Fans", "host drain host-a --reason Fans"},
		{"HOST DRAIN HOST-A --DRY-RUN", "host drain host-a --dry-run"},
		{"?", "help"},
		{"bumpless guest show main1", "guest show main1"},
		{"bumpless ?", "help"},
		{"host ?", "help host"},
		{"host drain host-a ?", "help host drain"},
	} {
		if got := strings.Join(normalize(strings.Fields(c.line)), " "); got != c.want {
			t.Errorf("normalize(%q) = %q; want %q", c.line, got, c.want)
		}
	}
}

func TestTabCompletesAtTheConsole(t *testing.T) {
	p, f := newPTY(t), &apitest.Daemon{}
	console(t, p.device, "OPERATOR", f)
	p.expect(prompt)
	for _, c := range []struct{ keys, want string }{
		{"ho\tdra\t\x0c", "\r\nhost-a> host drain "},
		{"h\t", "host-"},
		{"\t", "host-a  host-b\r\nhost-a> host drain host-"},
		{"b\t--dr\t\x0c", "\r\nhost-a> host drain host-b --dry-run "},
		{"\x15guest\tmove\tmain1\thost-b\x0c", "\r\nhost-a> guest move main1 host-b"},
		{"\x15nonsense\tx\x0c", "\r\nhost-a> nonsense x"},
	} {
		p.enter(c.keys)
		p.expect(c.want)
	}
}

// The console adapts to the terminal's parity, and switches back when the terminal does.
func TestATerminalSetTo7E1IsAnsweredInItsParity(t *testing.T) {
	p, f := newPTY(t), &apitest.Daemon{}
	console(t, p.device, "OPERATOR", f)
	p.expect(prompt)
	p.enter(withParity("guest list\r"))
	p.expect(withParity("main1  running"))
	p.expect(withParity(prompt))
	p.enter("\rguest list\r")
	p.expect("main1  running")
}
