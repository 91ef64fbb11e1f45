package system

import (
	"context"
	"io"
	"net"
	"net/netip"
	"strings"
	"testing"

	"bumpless/appliance/config"
	"bumpless/appliance/host/discover"
)

func TestTheChosenPortsBecomeTheMachineFile(t *testing.T) {
	var all []net.Interface
	for i, name := range []string{"e0", "e1", "e2", "e3"} {
		all = append(all, net.Interface{Name: name, HardwareAddr: net.HardwareAddr{2, 0, 0, 0, 0, byte(i)}})
	}
	mac := func(i int) string { return all[i].HardwareAddr.String() }
	lanA := discover.Attachment{Port: "e1", Address: netip.MustParsePrefix("10.1.0.2/16")}
	host := config.Host{Name: "host-b", BusBridge: "br-old", BusAddress: "10.3.0.2"}
	chosen := discover.Proposal{LanA: lanA, Management: lanA, Bus: discover.Bus{Bridge: "br-bus", Port: "e2"}}
	blank := machineConfig{Version: configVersion}
	want := machineConfig{
		Version: configVersion, Name: "host-b", LanA: port{mac(1), "10.1.0.2/16"},
		Bus: bus{port: port{mac(2), "10.3.0.2/16"}, Bridge: "br-old"},
	}
	if got, err := configFor(blank, host, chosen, all); got != want || err != nil {
		t.Errorf("configFor() = %+v, %v; want %+v", got, err, want)
	}
	if got, err := configFor(want, host, discover.Proposal{}, all); got != want || err != nil {
		t.Errorf("configFor(no ports) = %+v, %v; want the entered ports", got, err)
	}
	if _, err := configFor(blank, host, discover.Proposal{}, all); err == nil {
		t.Error("configFor(no ports at all) = nil; want an error")
	}
	prp := blank
	prp.Bus, want.Bus.MACB = bus{port: port{MAC: mac(2)}, MACB: mac(3)}, mac(3)
	if got, err := configFor(prp, host, chosen, all); got != want || err != nil {
		t.Errorf("configFor(PRP) = %+v, %v; want %+v", got, err, want)
	}
	chosen.LanB = discover.Attachment{Port: "e1", Address: netip.MustParsePrefix("10.2.0.2/24")}
	if _, err := configFor(blank, host, chosen, all); err == nil {
		t.Error("configFor(one port twice) = nil; want an error")
	}
}

func TestTheConsoleNamesNoOtherFilesForTheSetup(t *testing.T) {
	for line, want := range map[string]string{
		"site create north --defaults /etc/passwd":      "want the NAME",
		"site join TOKEN --host-cert ../pki/host-a.key": "want the NAME",
		"site create north --password-file x":           "has no --password-file",
		"site join TOKEN --no-start":                    "has no --no-start",
		"site join TOKEN --downgrade --defaults x":      "typing error",
	} {
		n := &newHost{out: io.Discard, words: strings.Fields(line)}
		if err := n.execute(context.Background()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v; want %q", line, err, want)
		}
	}
}

func TestAnAnswerIsRecalledDespiteAnotherProposal(t *testing.T) {
	if a, b := topicOf("LAN B [eth1=10.2.0.2/24]: "), topicOf("LAN B: "); a != b {
		t.Errorf("topicOf() = %q and %q; want the same topic", a, b)
	}
}
