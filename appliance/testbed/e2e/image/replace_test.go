package image

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/identity/pki"
	. "bumpless/appliance/testbed/emulator"
)

// lostSite is the configuration of a site whose host-a has failed permanently.
const lostSite = `version: 1
site: lost
timing: {lease_ms: 60000, leader_lease_ms: 1000, watchdog_timeout_ms: 60000, reset_time_ms: 2000, election_ms: 15000}
qemu: {accel: tcg}
hosts:
  - {name: host-a, lan_a: 10.77.1.1, lan_b: 10.77.2.1, console: {device: /dev/ttyS0, role: ENGINEER}, role: server, memory_for_guests_mib: 64, bus_bridge: br-bus, watchdog: {kind: device}}
  - {name: host-b, lan_a: 10.77.1.2, lan_b: 10.77.2.2, console: {device: /dev/ttyS0, role: ENGINEER}, role: server, memory_for_guests_mib: 64, bus_bridge: br-bus, watchdog: {kind: device}}
  - {name: witness, lan_a: 10.77.1.3, lan_b: 10.77.2.3, console: {device: /dev/ttyS0, role: ENGINEER}, role: witness}
`

// startHost boots a host of lostSite from a disk that is already set up. keys is the folder with its certificates.
func startHost(t *testing.T, keys, name string, number int, lans []*LAN, clock Clock) *Machine {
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
		Clock:     clock,
	}
	if err := o.Prepare(); err != nil {
		t.Fatal(err)
	}
	files := filepath.Join(dir, "data")
	for _, folder := range []string{"etc", "var/lib/bumpless", "log"} {
		if err := os.MkdirAll(filepath.Join(files, folder), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	must(t, os.Rename(keys, filepath.Join(files, "etc/pki")))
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
	t.Cleanup(func() {
		m.Kill()
		if text, _ := os.ReadFile(m.Path("serial.log")); t.Failed() { // a missing file shows nothing
			t.Logf("the console of %s ends with:\n%s", m.Name, text[max(0, len(text)-8000):])
		}
	})
	return m
}

func TestE2EATokenReplacesALostServer(t *testing.T) {
	passed := stopwatch(t)
	// Three machines on two cores are too slow for the daemon's timeouts.
	lans, clock := newLANs(t), Clock{Start: time.Now(), Slowdown: 3}
	ca, witnessKeys := pki.Online{Dir: t.TempDir(), Host: "host-b"}, t.TempDir()
	must(t, ca.Create("lost"))
	request, err := pki.Request(witnessKeys, "witness")
	must(t, err)
	certificate, err := ca.IssueHost([]byte(request), "witness", false)
	must(t, err)
	trust, err := pki.LoadTrust(ca.Dir)
	must(t, err)
	must(t, pki.Install(witnessKeys, "witness", certificate, trust.PEM()))
	partner := startHost(t, ca.Dir, "host-b", 2, lans, clock)
	witness := startHost(t, witnessKeys, "witness", 3, lans, clock)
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
		Clock:     clock,
	})
	const prompt = "host-b> "
	awaitConsole(t, partner, prompt)
	awaitConsole(t, witness, "witness> ")
	awaitConsole(t, newcomer, Prompt)
	passed("host-b, the witness and a new machine run")
	eventuallyAt(t, partner, prompt, "site recover --absent host-a", "needs no recovery")
	awaitLease(t, partner, prompt)
	passed("the cluster is bootstrapped without host-a")

	if output, err := partner.Command(prompt, "host token --replace witness", patience); !strings.Contains(output,
		"answers") {
		t.Errorf("host token --replace witness = %s, %v; want a refusal, because the witness answers", output, err)
	}
	output, err := partner.Command(prompt, "host token --replace host-a", patience)
	must(t, err)
	token := tokenIn(t, output)
	eventuallyAt(t, newcomer, Prompt, "site join "+token[:len(token)-1], "typing error")
	output = converse(t, newcomer, "site join "+strings.ToLower(token)+" --yes", "host-a> ")
	for _, want := range []string{"eth2=10.77.1.1/24", "eth1=10.77.2.1/24", "station bus: eth0"} {
		if !strings.Contains(output, want) {
			t.Errorf("join = %s; want %q", output, want)
		}
	}
	passed("the new machine has found its ports, and is host-a")
	awaitLease(t, newcomer, "host-a> ")
	eventuallyAt(t, partner, prompt, "status", "host-a   server   in-service  yes")
	passed("it has a lease, and votes")
	if output, err := partner.Command(prompt, "history", patience); !strings.Contains(output,
		"the machine of host host-a is retired") {
		t.Errorf("events: %s, %v; want the replacement", output, err)
	}
}
