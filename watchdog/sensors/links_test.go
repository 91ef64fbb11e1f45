package sensors

import (
	"strings"
	"testing"

	"bumpless/watchdog/health"
)

// In this test, the host reaches LAN A through a redundant PRP pair of ports, and port B of the pair is dead. The
// host's station bus bridge has one uplink and one guest port.
const prpHost = `
-- sys/class/net/prp0/carrier --
1
-- sys/class/net/prp0/uevent --
DEVTYPE=hsr
INTERFACE=prp0
-- sys/class/net/prp0/lower_eno1/x --
-- sys/class/net/prp0/lower_eno2/x --
-- sys/class/net/eno1/carrier --
1
-- sys/class/net/eno2/carrier --
0
-- sys/class/net/br-bus/bridge/x --
-- sys/class/net/br-bus/carrier --
1
-- sys/class/net/br-bus/lower_eno3/x --
-- sys/class/net/br-bus/lower_tap0/x --
-- sys/class/net/eno3/operstate --
down
-- sys/class/net/tap0/carrier --
1
-- sys/class/net/tap0/tun_flags --
0x1002
`

func TestLinksOfASite(t *testing.T) {
	dir := t.TempDir()
	unpack(t, prpHost, dir)
	l := newLinks(root(dir), func() []Link {
		return []Link{
			{Use: "LAN A", Interface: "prp0"},
			{Use: "LAN B", Interface: "gone"},
			{Use: "station bus", Interface: "br-bus", Bus: true},
		}
	})
	list, err := l.Read(t.Context())
	got := formatReading(health.Reading{Source: "links", Observations: list})
	want := `links: lan_link "LAN A (prp0)" 0
links: lan_link "LAN A leg (eno1)" 0
links: lan_link "LAN A leg (eno2)" 1 no link
links: bus_link "station bus (br-bus)" 1 no link at eno3
`
	if err != nil || got != want {
		t.Errorf("Read() = %s, %v; want %s", strings.TrimSpace(got), err, want)
	}
}
