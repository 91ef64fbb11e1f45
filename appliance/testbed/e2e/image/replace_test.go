package image

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	. "bumpless/appliance/testbed/emulator"
)

// lostSite is the configuration of a site whose host-a has failed permanently.
const lostSite = `version: 1
site: lost
timing: {lease_ms: 60000, leader_lease_ms: 1000, watchdog_timeout_ms: 60000, reset_time_ms: 2000, pet_interval_ms: 2000, election_ms: 15000}
qemu: {accel: tcg}
hosts:
  - {name: host-a, lan_a: 10.77.1.1, lan_b: 10.77.2.1, console: {device: /dev/ttyS0, role: ENGINEER}, role: server, memory_for_guests_mib: 64, bus_bridge: br-bus, watchdog: {kind: device}}
  - {name: host-b, lan_a: 10.77.1.2, lan_b: 10.77.2.2, console: {device: /dev/ttyS0, role: ENGINEER}, role: server, memory_for_guests_mib: 64, bus_bridge: br-bus, watchdog: {kind: device}}
  - {name: witness, lan_a: 10.77.1.3, lan_b: 10.77.2.3, console: {device: /dev/ttyS0, role: ENGINEER}, role: witness}
`

// startHost boots a host of lostSite from a disk that is already set up.
func startHost(t *testing.T, pki, name string, number int, lans []*LAN) *Machine {
	t.Helper()
	dir := t.TempDir()
	o := Options{
		Name:      name,
		Dir:       dir,
		Image:     imageFile(t, "bumpless.img"),
		Direct:    imageFile(t, "bumpless.efi"),
		DiskSize:  preparedSize,
		MemoryMiB: 512,
		LANs:      lans,
		MAC:       fmt.Sprintf("52:54:00:77:%02x:00", number),
	}
	if err := o.Prepare(); err != nil {
		t.Fatal(err)
	}
	files := filepath.Join(dir, "data")
	for _, folder := range []string{"etc/pki", "var/lib/bumpless", "log"} {
		if err := os.MkdirAll(filepath.Join(files, folder), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	program(t, "pki", "host", pki, name, fmt.Sprintf("10.77.1.%d", number), fmt.Sprintf("10.77.2.%d", number))
	for _, file := range []string{"ca.crt", name + ".crt", name + ".key"} {
		b, err := os.ReadFile(filepath.Join(pki, file))
		if err == nil {
			err = os.WriteFile(filepath.Join(files, "etc/pki", file), b, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	const machine = `{"version":1,"name":"%[1]s","lan_a":{"mac":"%[2]s1","address":"10.77.1.%[3]d/24"},"lan_b":{"mac":"%[2]s2","address":"10.77.2.%[3]d/24"},"bus":{"mac":"%[2]s3","bridge":"br-bus"}}`
	configure(t, files, fmt.Sprintf(machine, name, o.MAC[:len(o.MAC)-1], number), lostSite)
	fillData(t, o, files)
	return run(t, o)
}

func run(t *testing.T, o Options) *Machine {
	t.Helper()
	m, err := Start(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(m.Kill)
	return m
}

func TestE2ESurvivingServerSetsUpReplacement(t *testing.T) {
	passed := stopwatch(t)
	lans := newLANs(t)
	pki := filepath.Join(t.TempDir(), "pki")
	program(t, "pki", "init", pki, "lost")
	partner, witness := startHost(t, pki, "host-b", 2, lans), startHost(t, pki, "witness", 3, lans)
	lanA, lanB, bus := lans[0], lans[1], lans[2]
	// The new machine's ports are cabled in a different sequence than the other hosts' ports.
	newcomer := run(t, Options{
		Name:      "new",
		Dir:       t.TempDir(),
		Image:     imageFile(t, "bumpless.img"),
		Direct:    imageFile(t, "bumpless.efi"),
		DiskSize:  preparedSize,
		MemoryMiB: 512,
		LANs:      []*LAN{bus, lanB, lanA},
		MAC:       "52:54:00:77:09:00",
	})
	const prompt = "host-b> "
	awaitConsole(t, partner, prompt)
	awaitConsole(t, witness, "witness> ")
	greeting, err := newcomer.Expect(Prompt, patience)
	if err != nil {
		t.Fatal(err)
	}
	code := regexp.MustCompile(`[A-Z2-9]{4}(-[A-Z2-9]{4}){3}`).FindString(greeting)
	passed("host-b and the witness run; a new machine shows the code " + code)
	eventuallyAt(t, partner, prompt, "init --absent host-a", "already belongs to a site")
	eventuallyAt(t, partner, prompt, "status", "s left") // host-b has a lease, whichever host leads
	passed("the cluster is bootstrapped without host-a")

	for line, want := range map[string]string{
		"replace witness " + code:            "answers",
		"replace host-c " + code:             "no host",
		"replace host-a " + code[:14]:        "16 characters",
		"replace host-a AAAA-BBBB-CCCC-DDDD": "another code",
	} {
		if output, err := partner.Command(prompt, line, patience); !strings.Contains(output, "not done") ||
			!strings.Contains(output, want) {
			t.Errorf("%s: %s, %v; want it refused: %s", line, output, err, want)
		}
	}
	passed("invalid replace commands are refused")
	request, err := partner.Command(prompt, "replace host-a "+strings.ToLower(code), patience)
	if err != nil || !strings.Contains(request, "BEGIN CERTIFICATE REQUEST") {
		t.Fatalf("replace: %s, %v", request, err)
	}
	passed("the new machine is configured as host-a")
	file := filepath.Join(pki, "host-a.request")
	if err := os.WriteFile(file, []byte(request), 0o644); err != nil {
		t.Fatal(err)
	}
	program(t, "pki", "sign", pki, file)
	certificate, err := os.ReadFile(filepath.Join(pki, "host-a.crt"))
	if err != nil {
		t.Fatal(err)
	}
	if output, err := partner.Paste(prompt, "certificate", string(certificate), patience); !strings.Contains(output,
		"host-a of site lost starts") {
		t.Fatalf("certificate: %s, %v", output, err)
	}
	awaitConsole(t, newcomer, "host-a> ")
	passed("it has its certificate, and starts")
	eventuallyAt(t, newcomer, "host-a> ", "status", "s left")
	eventuallyAt(t, partner, prompt, "status", "host-a   server   in-service  yes")
	passed("it has a lease, and votes")
	if output, err := partner.Command(prompt, "events", patience); !strings.Contains(output,
		"the machine of host host-a is retired") {
		t.Errorf("events: %s, %v; want the replacement", output, err)
	}
}
