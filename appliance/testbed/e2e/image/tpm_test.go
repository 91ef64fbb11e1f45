package image

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	. "bumpless/appliance/testbed/emulator"
)

func TestE2EDataPartitionUnlocksOnlyWithItsTPM(t *testing.T) {
	t.Parallel()
	next := version(t, "next/*.bundle")
	passed := stopwatch(t)
	dir := t.TempDir()
	o := Options{Dir: dir, TPM: true, Drive: bundleDisk(t, dir)}
	m := start(t, o)
	awaitConsole(t, m, Prompt)
	setUpAlone(t, m)
	eventually(t, m, "data", "encrypted; this machine's TPM opens it")
	passed("the new host has encrypted its data partition")
	key := recoveryKey(t, m)
	m.Kill()
	if out, err := exec.Command("grep", "-c", "site: alone", m.Path("disk.img")).CombinedOutput(); strings.TrimSpace(
		string(out)) != "0" {
		t.Errorf("the configuration is on the disk unencrypted: %s, %v", out, err)
	}

	m = start(t, o)
	awaitConsole(t, m, alonePrompt)
	eventually(t, m, "status", "leader host-a")
	passed("after a power cut it has its data, and leads its site")
	eventually(t, m, "secure-boot", "Secure Boot is on from the next start")
	m.Kill()
	m = start(t, o)
	awaitConsole(t, m, alonePrompt)
	eventually(t, m, "versions", "Secure Boot is on")
	passed("it has its data after Secure Boot was switched on")
	install(t, m, "next")
	awaitConsole(t, m, alonePrompt)
	eventually(t, m, "versions", "running "+next+", good "+next)
	passed("the next version has the data, too")

	m.Kill()
	if err := m.ReplaceTPM(); err != nil {
		t.Fatal(err)
	}
	m = start(t, o)
	if _, err := m.Expect("sealed by another TPM", patience); err != nil {
		t.Fatal(err)
	}
	awaitConsole(t, m, Prompt)
	if got, err := m.Command(Prompt, "unlock "+strings.Repeat("ABCD-", 8), patience); !strings.Contains(got,
		"does not open the partition") {
		t.Errorf("unlock with a wrong key: %s, %v", got, err)
	}
	if err := m.Type("unlock " + strings.ToLower(key)); err != nil {
		t.Fatal(err)
	}
	awaitConsole(t, m, alonePrompt)
	passed("with a different TPM the host asks for the recovery key, then boots normally")

	if err := m.Type("factory-reset yes"); err != nil {
		t.Fatal(err)
	}
	if output, err := m.Expect(Prompt, patience); err != nil || strings.Contains(output, "cannot be used") {
		t.Fatalf("after a factory reset: %s, %v", output, err)
	}
	eventuallyAt(t, m, Prompt, "data", "encrypted; this machine's TPM opens it")
	passed("a factory reset makes a new partition, with a key in the new TPM")
}

// recoveryKey returns the recovery key that the host printed during setup.
func recoveryKey(t *testing.T, m *Machine) string {
	t.Helper()
	output, err := os.ReadFile(m.Path("serial.log"))
	if err != nil {
		t.Fatal(err)
	}
	_, after, found := strings.Cut(string(output), "recovery key: ")
	if !found {
		t.Fatal("the host was set up and showed no recovery key")
	}
	return strings.Fields(after)[0]
}
