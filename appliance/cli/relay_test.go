package cli

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/cli/commands"
	"bumpless/appliance/cli/output"
	"bumpless/migrate/relay"
)

// relayRules runs `bumpless relay rules` with a configuration file.
func relayRules(t *testing.T, file string, args ...string) (status int, out string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "relay.conf")
	if err := os.WriteFile(path, []byte(file), 0o600); err != nil {
		t.Fatal(err)
	}
	var b bytes.Buffer
	status = Program{Out: &b, Err: &b}.Main(context.Background(),
		append([]string{"relay", "rules", "--config", path}, args...))
	return status, b.String()
}

func TestRelayFlagsOverrideFile(t *testing.T) {
	status, out := relayRules(t,
		"# the other site\npeer = 10.0.2.2 # its relay\n\nports = 4444,5000-5010\nintercept=9000\n", "--intercept",
		"9001")
	if want := "ip daddr { 10.0.2.2 } tcp dport { 4444, 5000-5010 } redirect to :9001"; status != commands.Done ||
		!strings.Contains(out, want) {
		t.Errorf("status %d: %s; want %q", status, out, want)
	}
}

func TestRelayOptionErrors(t *testing.T) {
	for file, want := range map[string]string{
		"":                                   "pass --peer HOST",
		"peer = 10.0.2.2\nmaxstop = 3":       "relay.conf:2: there is no flag --maxstop",
		"peer 10.0.2.2":                      "relay.conf:1: \"peer 10.0.2.2\": want NAME = VALUE",
		"peer = 10.0.2.2\nmax-stop = 300":    "relay.conf:2: max-stop: ",
		"peer = 10.0.2.2\nmax-stop = 1ms":    "--max-stop: 1ms, want 20ms to 1m0s",
		"peer = 10.0.2.2\nconnections = 0":   "--connections: 0, want 1 to 64",
		"peer = 10.0.2.2\nports = 7-3":       "--ports: \"7-3\" is not a port",
		"peer = 10.0.2.2\nhosts = 10.0.2":    "--hosts: \"10.0.2\" is not an address or a network",
		"peer = 10.0.2.2\nforward = 1=2":     "--forward: \"1=2\" is not of the form LISTEN=TARGET",
		"peer = 10.0.2.2:x":                  "--peer: \"10.0.2.2:x\" is not valid; pass the host",
		"peer = 10.0.2.2\nreserve-mbit = 10": "--reserve-mbit: 10, want 0 to 0",
	} {
		if status, out := relayRules(t, file); status == commands.Done || !strings.Contains(out, want) {
			t.Errorf("%q: status %d: %s; want %q", file, status, out, want)
		}
	}
}

func TestARelaysStatusIsATable(t *testing.T) {
	var out bytes.Buffer
	began := time.Date(2026, 1, 2, 15, 4, 5, 0, time.UTC)
	output.PrintRelay(&out, relay.Status{
		Peer:            "10.0.2.2:7071",
		Connections:     8,
		WantConnections: 9,
		RoundTripMs:     50.1,
		ConnectError:    "connection refused",
		Intercepts:      []string{"migrations to 10.0.2.2, ports 49152-49215"},
		Migrations: []relay.Migration{
			{
				To:         "10.0.2.2:49152",
				Kind:       "QEMU",
				State:      relay.Done,
				Seconds:    2.4,
				TakenBytes: 260e6,
				LinkBytes:  130e6,
				StopMs:     161,
				Began:      began,
			},
			{
				To:    "10.0.2.2:49153",
				Kind:  "TLS",
				State: relay.Running,
				Note:  "carried as bytes",
				Began: began.Add(time.Minute),
			},
		},
	})
	const want = `peer 10.0.2.2:7071: 8 of 9 connections, round trip 50.1 ms
connections are missing: connection refused
takes migrations to 10.0.2.2, ports 49152-49215
BEGAN     TO              WHAT  STATE    TIME   TAKEN     ON THE LINK  SAVED  RATE      WAITING  STOP
15:04:05  10.0.2.2:49152  QEMU  done     2.4 s  260.0 MB  130.0 MB     50 %   0.0 MB/s  0.0 MB   161 ms
15:05:05  10.0.2.2:49153  TLS   running  0.0 s  0.0 MB    0.0 MB       0 %    0.0 MB/s  0.0 MB   -
15:05:05 10.0.2.2:49153: carried as bytes
`
	if out.String() != want {
		t.Errorf("the status is\n%s\nwant\n%s", &out, want)
	}
}
