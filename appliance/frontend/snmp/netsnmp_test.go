package snmp_test

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api/apitest"
	"bumpless/appliance/config"
	"bumpless/appliance/frontend"
	"bumpless/appliance/frontend/feed"
	"bumpless/appliance/frontend/snmp"
	"bumpless/appliance/testbed/station"
	"bumpless/migrate/listener"
)

// The tests in this file use the programs of Net-SNMP and libsmi.

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newStation(t *testing.T) *station.SNMP {
	s, err := station.NewSNMP(t.TempDir())
	must(t, err)
	t.Cleanup(s.Close)
	return s
}

// startAgent runs the front end, and returns its address. It sends a trap for each change to the receivers.
func startAgent(t *testing.T, changes []feed.Change, receivers ...snmp.Receiver) string {
	conn, err := net.ListenPacket("udp", "127.0.0.1:0")
	must(t, err)
	env := frontend.Env[snmp.Settings]{
		Settings: snmp.Settings{
			Site: "north", Host: "host-a", Contact: "control centre", EngineID: snmp.EngineID("north", "host-a"),
			Receivers: receivers,
		},
		PacketConns: []net.PacketConn{conn}, Views: frontend.NewViews(), Log: slog.New(slog.DiscardHandler),
		Report: func(string) {}, Refused: func(listener.Refusals) {},
	}
	for _, u := range []config.SNMPUser{
		{Name: station.SNMPUser}, {Name: "sha384", Authentication: "sha384", Privacy: "aes256"},
		{Name: "sha512", Authentication: "sha512"}, {Name: "aes256", Privacy: "aes256"},
	} {
		user, err := snmp.NewUser(u, env.Settings.EngineID, station.SNMPAuthenticationPassphrase, station.SNMPPrivacyPassphrase)
		must(t, err)
		env.Settings.Users = append(env.Settings.Users, user)
	}
	env.Views.Set(apitest.View())
	go func() {
		for ; t.Context().Err() == nil; time.Sleep(100 * time.Millisecond) {
			env.Views.Set(apitest.View())
		}
	}()
	daemon, process := net.Pipe()
	go func() {
		if _, err := feed.ReadRequest(daemon); err == nil {
			_ = json.NewEncoder(daemon).Encode(feed.Batch{Alarms: changes}) // fails only after the test
		}
	}()
	done := make(chan error)
	go func() { done <- snmp.Run(t.Context(), env, 5, process) }()
	t.Cleanup(func() {
		conn.Close()
		daemon.Close()
		<-done
	})
	return conn.LocalAddr().String()
}

func TestTheMIBPassesSmilint(t *testing.T) {
	s := newStation(t)
	c := exec.Command("smilint", "-c", os.DevNull, "-l", "6", "-s", filepath.Join(s.MIBDir(), "BUMPLESS-MIB"))
	c.Env = append(os.Environ(), "SMIPATH="+s.MIBDir())
	out, err := c.CombinedOutput()
	must(t, err)
	for line := range strings.Lines(string(out)) {
		if !strings.Contains(line, "/SNMP") { // the standard modules are not ours
			t.Errorf("smilint: %s", line)
		}
	}
}

// The golden file has each number of the MIB, so a change that renumbers an object shows in its diff.
func TestAWalkShowsTheSite(t *testing.T) {
	s, address := newStation(t), startAgent(t, nil)
	walk, err := s.Run(t.Context(), "snmpwalk", address, "bumplessMIB")
	must(t, err)
	bulk, err := s.Run(t.Context(), "snmpbulkwalk", "-Cr50", address, "bumplessMIB")
	must(t, err)
	if bulk != walk {
		t.Errorf("snmpbulkwalk gives\n%s\nsnmpwalk gives\n%s", bulk, walk)
	}
	numeric, err := s.Run(t.Context(), "snmpbulkwalk", "-One", address, "bumplessMIB")
	must(t, err)
	apitest.Golden(t, "walk", walk+"\n"+numeric)
	if strings.Contains(walk, "Wrong Type") {
		t.Errorf("a value does not have the type that the MIB states:\n%s", walk)
	}
	for _, m := range regexp.MustCompile(`(\w+) OBJECT-TYPE\n[^:]*?read-only`).FindAllStringSubmatch(
		regexp.MustCompile(`(?s)DESCRIPTION\s+".*?"`).ReplaceAllString(snmp.MIB(), ""), -1) {
		if !strings.Contains(walk, m[1]+".") {
			t.Errorf("the walk lacks %s", m[1])
		}
	}
	if alarms, err := s.Alarms(t.Context(), address); err != nil || !slices.Equal(alarms, []string{"lan.lost host-b/lan-b"}) {
		t.Errorf("Alarms() = %q, %v; want the lost LAN", alarms, err)
	}
}

func TestNetSNMPGetsAnswersAndClearErrors(t *testing.T) {
	s, address := newStation(t), startAgent(t, nil)
	engine := fmt.Sprintf("0x%x", snmp.EngineID("north", "host-a"))
	for _, test := range []struct{ command, want string }{
		{"snmpwalk @ system", "sysDescr.0 = Bumpless 1.2.3\nsysObjectID.0 = bumplessMIB\n"},
		{"snmpwalk @ .1", "No more variables left"},
		{"snmpget @ snmpEngineBoots.0", "= 5"},
		{"snmpget @ sysORLastChange.0", "No Such Object"},
		{"snmpget @ sysName.1", "No Such Instance"},
		{"snmpget -u sha384 -a SHA-384 -x AES-256 @ sysName.0", "= host-a"},
		{"snmpget -u sha512 -a SHA-512 @ sysName.0", "= host-a"},
		{"snmpget -u aes256 -x AES-256 @ sysName.0", "= host-a"},
		{"snmpget -u aes256 -x AES-256-C @ sysName.0", "= host-a"},
		{"snmpget -e " + engine + " -Z 1,9000 @ sysName.0", "= host-a"}, // the report corrects the time
		{"snmpget -n other @ sysName.0", "No Such"},
		{"snmpget -A wrong-passphrase @ sysName.0", "Authentication failure"},
		{"snmpget -X wrong-passphrase @ sysName.0", "Decryption error"},
		{"snmpget -u eva @ sysName.0", "Unknown user name"},
		{"snmpget -l authNoPriv @ sysName.0", "Unsupported security level"},
		{"snmpget -l noAuthNoPriv @ sysName.0", "Unsupported security level"},
		{"snmpset @ sysName.0 s other", "noAccess"},
	} {
		words := strings.Fields(strings.Replace(test.command, "@", address, 1))
		if out, err := s.Run(t.Context(), words[0], words[1:]...); !strings.Contains(fmt.Sprint(out, err), test.want) {
			t.Errorf("%s = %.300q, %v; want %q", test.command, out, err, test.want)
		}
	}
}

func TestSnmptrapdReceivesTheTraps(t *testing.T) {
	// No other test uses this loopback address, so the port stays free.
	probe, err := net.ListenPacket("udp", "127.0.1.62:0")
	must(t, err)
	address := probe.LocalAddr().String()
	probe.Close()
	s, alarm := newStation(t), apitest.View().Alarms[0]
	must(t, s.ListenForTraps(address, "north", "host-a"))
	alarm.Text = "lost\tbumplessAlarmId.1 = forged\ntrap\t"
	startAgent(t, []feed.Change{{Number: 1, State: feed.Raised, Alarm: alarm}, {Number: 2, State: feed.Cleared, Alarm: alarm}},
		snmp.Receiver{Address: netip.MustParseAddrPort(address), User: station.SNMPUser})
	var traps []map[string]string
	for end := time.Now().Add(time.Minute); len(traps) < 4 && time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		traps, err = s.Traps()
		must(t, err)
	}
	changes, err := s.AlarmChanges("host-a")
	if want := []string{"raised lan.lost host-b/lan-b", "cleared lan.lost host-b/lan-b"}; !slices.Equal(changes, want) {
		t.Fatalf("AlarmChanges() = %q, %v; want %q; the traps are %q", changes, err, want, traps)
	}
	if first := traps[0]; first["snmpTrapOID"] != "coldStart" || !strings.HasPrefix(first["sysUpTime"], "0:0:0") {
		t.Errorf("the first trap is %q; want coldStart with the agent's age", first)
	}
	if traps[1]["bumplessAlarmPriority"] != "high" || traps[len(traps)-1]["snmpTrapOID"] != "bumplessHeartbeat" {
		t.Errorf("the traps are %q; want a high alarm, and a heartbeat at the end", traps)
	}
}
