package image

import (
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"bumpless/appliance/testbed"
	. "bumpless/appliance/testbed/emulator"
	"bumpless/appliance/testbed/station"
)

// The test process is the router of the management network, and the control centre behind it.
const router, controlCentre = "10.77.4.254", "192.0.2.1"

// managedSite has the defaults of a new site that uses every front end. The timing suits a busy emulator.
const managedSite = `version: 1
site: north
access: {idle_timeout_s: 0}
timing: {lease_ms: 60000, leader_lease_ms: 1000, watchdog_timeout_ms: 60000, reset_time_ms: 2000, election_ms: 4000}
qemu: {accel: tcg}
management:
  router: ` + router + `
  ntp: [` + controlCentre + `]
  metrics: {enabled: true}
  iec61850: {enabled: true, plain: true}
  syslog: {server: "` + controlCentre + `:6514", ca_file: /etc/bumpless/files/utility.crt}
  snmp: {enabled: true, users: [{name: noc, authentication_file: /etc/bumpless/files/a, privacy_file: /etc/bumpless/files/p}]}
hosts:
  - {name: host-a, role: server, lan_a: 10.77.1.1, lan_b: 10.77.2.1, management: {address: 10.77.4.1}, memory_for_guests_mib: 64, bus_bridge: br-bus, watchdog: {kind: device}}
`

const password = "correct horse battery"

// TestE2ESiteIsFormedAtTheConsoles creates a site on a machine with the later release. A machine with the first release
// then joins it.
func TestE2ESiteIsFormedAtTheConsoles(t *testing.T) {
	if !inOwnNetwork(t) {
		return
	}
	passed, lans, clock := stopwatch(t), newLANs(t), Clock{Start: time.Now(), Slowdown: 3}
	for _, line := range []string{
		"link set dev lo up", "address add " + controlCentre + " dev lo", "link add name management up type bridge",
		"address add " + router + "/24 dev management", "tuntap add mode tap name tap-a",
		"tuntap add mode tap name tap-b",
		"link set tap-a master management up", "link set tap-b master management up",
	} {
		must(t, testbed.IP(line))
	}
	serveNTP(t, func() time.Time { return clock.Now().Add(20 * time.Second) })
	utility := filepath.Join(t.TempDir(), "utility")
	certificate, err := station.UtilityCertificate(utility, controlCentre)
	must(t, err)
	syslog, err := station.ListenSyslog(controlCentre+":6514", certificate)
	must(t, err)
	defer syslog.Close()
	utilityCA, err := os.ReadFile(utility + "/ca.crt")
	must(t, err)

	a := run(t, Options{
		Name: "a", Dir: t.TempDir(), Image: imageFile(t, "next/bumpless.img"), Direct: imageFile(t, "next/bumpless.efi"),
		DiskSize: preparedSize, MemoryMiB: 768, LANs: lans, Taps: []string{"tap-a"}, MAC: "52:54:00:77:01:00", Clock: clock,
	})
	awaitConsole(t, a, Prompt)
	for _, line := range []string{
		"lan-a eth0 10.77.1.1/24", "lan-b eth1 10.77.2.1/24", "bus eth2 br-bus",
		"management eth3 10.77.4.1/24",
	} {
		if got, err := a.Command(Prompt, line, patience); err != nil || strings.Contains(got, "not done") {
			t.Fatalf("%s: %s, %v", line, got, err)
		}
	}
	for name, text := range map[string]string{
		"site.yaml": managedSite, "utility.crt": string(utilityCA),
		"a": station.SNMPAuthenticationPassphrase, "p": station.SNMPPrivacyPassphrase,
	} {
		paste(t, a, "file "+name, text)
	}
	output := converse(t, a, "site create north --name host-a --defaults site.yaml",
		"ENGINEER: ", "anna", "Password: ", password, "Repeat password: ", password, "host-a login: ")
	token := tokenIn(t, output)
	if strings.Contains(output, password) {
		t.Errorf("the console has echoed the password: %s", output)
	}
	converse(t, a, "anna", "Password: ", password, "host-a> ")
	passed("host-a has created the site")

	// This machine's ports are cabled in another sequence.
	b := run(t, Options{
		Name: "b", Dir: t.TempDir(), Image: imageFile(t, "bumpless.img"), DiskSize: preparedSize, MemoryMiB: 768,
		LANs: []*LAN{lans[2], lans[1], lans[0]}, Taps: []string{"tap-b"}, MAC: "52:54:00:77:02:00", Clock: clock,
	})
	checkManagement(t, a, syslog)
	passed("host-a serves the management network")

	awaitConsole(t, b, Prompt)
	converse(t, b, "site join "+token, "[host-b]: ", "second", "LAN A [eth2=10.77.1.2/24]: ", "",
		"LAN B [eth1=10.77.2.2/24]: ", "10.77.2.9", "[eth3=10.77.4.2/24]: ", "", "[eth0]: ", "", "]: ", "64",
		"[/dev/watchdog]: ", "", "joins by itself")
	passed("the second machine has found its ports, and has installed the site's release")
	awaitConsole(t, b, "second login: ")
	converse(t, b, "anna", "Password: ", password, "second> ")
	next := version(t, "next/*.bundle")
	eventuallyAt(t, b, "second> ", "versions", fmt.Sprintf("running %s, good %[1]s", next))
	awaitLease(t, b, "second> ")
	eventuallyAt(t, a, "host-a> ", "config show", "lan_b: 10.77.2.9")
	passed("it has rebooted, and has joined with the answers from before the reboot")
}

// checkManagement checks the front ends and the clock of host-a.
func checkManagement(t *testing.T, a *Machine, syslog *station.SyslogServer) {
	t.Helper()
	const address = "10.77.4.1"
	snmp, err := station.NewSNMP(t.TempDir())
	must(t, err)
	console := func(line, want string) error {
		if got, err := a.Command("host-a> ", line, patience); !strings.Contains(got, want) {
			return fmt.Errorf("%s = %s, %v; want %q", line, got, err, want)
		}
		return nil
	}
	checks := map[string]func() error{
		"web page": func() error {
			page, err := station.LogInToPage(t.Context(), "https://"+address, "anna", password)
			if err == nil {
				defer page.Close()
				_, err = page.Alarms(t.Context())
			}
			return err
		},
		"metrics": func() error {
			c, err := tls.DialWithDialer(&net.Dialer{Timeout: time.Minute}, "tcp", address+":9443",
				&tls.Config{InsecureSkipVerify: true})
			if err == nil {
				c.Close()
			}
			return err
		},
		"IEC 61850": func() error {
			c, err := net.DialTimeout("tcp", address+":102", 10*time.Second)
			if err == nil {
				c.Close()
			}
			return err
		},
		"SNMP": func() error { _, err := snmp.Alarms(t.Context(), address); return err },
		"syslog through the router": func() error {
			messages, err := syslog.Messages()
			if len(messages) == 0 {
				err = errors.Join(err, errors.New("no message has arrived"))
			}
			return err
		},
		"NTP through the router": func() error { return console("log 300", "System clock was stepped") },
	}
	for end := time.Now().Add(5 * time.Minute); len(checks) > 0; time.Sleep(5 * time.Second) {
		for name, check := range checks {
			if err := check(); err == nil {
				delete(checks, name)
			} else if time.Now().After(end) {
				t.Errorf("%s: %v", name, err)
				delete(checks, name)
			}
		}
	}
	// A closed port refuses a connection, so a timeout shows the firewall.
	if _, err := net.DialTimeout("tcp", address+":7001", 5*time.Second); !os.IsTimeout(err) {
		t.Errorf("a connection to the Raft port from the management network: %v; want a timeout", err)
	}

	const shell = "rescue# "
	converse(t, a, "rescue", "Do not hold it down")
	pressPowerButton(t, a)
	awaitConsole(t, a, shell)
	processes, err := a.Command(shell, "ps -o user,args", patience)
	must(t, err)
	for _, name := range []string{"chronyd", " web ", " metrics ", " snmp ", " syslog ", " iec61850 ", " enrolment "} {
		if !regexp.MustCompile(`(?m)^19\d+ .*` + name).MatchString(processes) {
			t.Errorf("no process %q has an unprivileged user: %s", name, processes)
		}
	}
	converse(t, a, "exit", "host-a login: ", "anna", "Password: ", password, "host-a> ")
}

// converse types the first line. It then alternates between waiting for a text and typing a line, and returns the
// machine's output.
func converse(t *testing.T, m *Machine, dialogue ...string) (output string) {
	t.Helper()
	for i := 0; i < len(dialogue); i += 2 {
		must(t, m.Type(dialogue[i]))
		text, err := m.Expect(dialogue[i+1], patience)
		must(t, err)
		output += text
	}
	return output
}

// tokenIn returns the first join token in a console's output.
func tokenIn(t *testing.T, output string) string {
	t.Helper()
	found := regexp.MustCompile(`join ([0-9A-Z-]{20,})`).FindStringSubmatch(output)
	if found == nil {
		t.Fatalf("the output has no token: %s", output)
	}
	return found[1]
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// inOwnNetwork reports whether the test has its own network namespace. If not, it runs the test again in a process that
// has such a namespace.
func inOwnNetwork(t *testing.T) bool {
	t.Helper()
	const inside = "BUMPLESS_TEST_IN_NAMESPACE"
	if os.Getenv(inside) != "" {
		return true
	}
	cmd := exec.Command("/proc/self/exe", "-test.v", "-test.run=^"+t.Name()+"$")
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), inside+"=1"), t.Output(), t.Output()
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	if uid := os.Getuid(); uid != 0 {
		cmd.SysProcAttr.Cloneflags |= syscall.CLONE_NEWUSER
		cmd.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{HostID: uid, Size: 1}}
		cmd.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}}
	}
	must(t, cmd.Run())
	return false
}

// serveNTP answers NTP requests at the control centre as a server of stratum 1 (RFC 5905, 7.3).
func serveNTP(t *testing.T, now func() time.Time) {
	t.Helper()
	conn, err := net.ListenPacket("udp", controlCentre+":123")
	must(t, err)
	t.Cleanup(func() { conn.Close() })
	go func() {
		const secondsFrom1900To1970 = 2208988800
		for request := make([]byte, 48); ; {
			_, client, err := conn.ReadFrom(request)
			if err != nil {
				return
			}
			at := now()
			stamp := binary.BigEndian.AppendUint64(nil,
				uint64(at.Unix()+secondsFrom1900To1970)<<32|uint64(at.Nanosecond())<<32/1e9)
			response := append([]byte{4<<3 | 4, 1, request[2], 0xec, 15: 0}, stamp...)
			response = append(append(append(response, request[40:]...), stamp...), stamp...)
			_, _ = conn.WriteTo(response, client) // the client asks again
		}
	}()
}
