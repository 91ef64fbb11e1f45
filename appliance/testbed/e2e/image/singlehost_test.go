package image

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"bumpless/appliance/config"
	. "bumpless/appliance/testbed/emulator"
)

// alone is the configuration of a site with a single server, which elects itself and grants its own lease.
const alone = `version: 1
site: alone
timing: {lease_ms: 20000, leader_lease_ms: 1000, watchdog_timeout_ms: 20000, reset_time_ms: 2000, election_ms: 4000}
qemu: {accel: tcg}
hosts:
  - name: host-a
    lan_a: 10.77.1.1
    lan_b: 10.77.2.1
    console: {device: /dev/ttyS0, role: ENGINEER}
    role: server
    memory_for_guests_mib: 64
    bus_bridge: br-bus
    watchdog: {kind: device}
`

// alonePrompt is the console prompt of the single server.
const alonePrompt = "host-a> "

// setUpAlone sets up a new machine through its serial port and bootstraps its cluster.
func setUpAlone(t *testing.T, m *Machine) {
	t.Helper()
	for _, line := range []string{"lan-a eth0 10.77.1.1/24", "lan-b eth1 10.77.2.1/24",
		"bus eth2 br-bus"} {
		if got, err := m.Command(Prompt, line, patience); err != nil || strings.Contains(got, "not done") {
			t.Fatalf("%s: %s, %v", line, got, err)
		}
	}
	paste(t, m, "file site.yaml", alone)
	converse(t, m, "site create alone --name host-a --defaults site.yaml --user anna",
		"Password: ", password, "Repeat password: ", password, "host-a login: ", "anna", "Password: ", password,
		alonePrompt)
	// Without accounts, the console starts again and needs no login.
	converse(t, m, "user remove anna --force", "You act as ENGINEER")
	awaitConsole(t, m, alonePrompt)
}

func paste(t *testing.T, m *Machine, command, text string) {
	t.Helper()
	if got, err := m.Paste(Prompt, command, text, patience); err != nil || strings.Contains(got, "not done") {
		t.Fatalf("%s: %s, %v", command, got, err)
	}
}

// program runs bumpless on this machine.
func program(t *testing.T, args ...string) {
	t.Helper()
	if out, err := exec.Command(images+"bumpless", args...).CombinedOutput(); err != nil {
		t.Fatal(fmt.Errorf("bumpless %v: %w: %s", args, err, out))
	}
}

func TestE2EApplianceAppliesPastedConfiguration(t *testing.T) {
	t.Parallel()
	m := prepared(t)
	eventually(t, m, "config history", "initial configuration")
	hash, err := config.HashPassword("correct horse")
	if err != nil {
		t.Fatal(err)
	}
	// The serial console is served by the process that manages the machine, not by the daemon. It asks for a login as
	// soon as user accounts exist.
	withUser := alone + "users:\n  - name: ann\n    role: VIEWER\n    password:\n      " + hash + "\n"
	if out, err := m.Paste("host-a login: ", "apply-config", withUser, patience); err != nil {
		t.Fatalf("apply-config = %s, %v; want a login prompt", out, err)
	}
	for _, step := range [][2]string{{"ann", "Password: "}, {"correct horse", alonePrompt}} {
		if err := m.Type(step[0]); err != nil {
			t.Fatal(err)
		}
		if out, err := m.Expect(step[1], patience); err != nil {
			t.Fatal(out, err)
		}
	}
	eventually(t, m, "config history", "settings changed")
	eventually(t, m, "config rollback", "ann has the role VIEWER")
}
