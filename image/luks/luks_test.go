package luks

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"bumpless/image/tpm"
	"bumpless/image/tpm/tpmtest"
)

// partition returns a newly encrypted partition whose key is sealed in c, and its recovery key.
func partition(t *testing.T, c *tpmtest.Chip) (device, recovery string) {
	t.Helper()
	device = filepath.Join(t.TempDir(), "partition")
	if err := os.WriteFile(device, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(device, 32<<20); err != nil {
		t.Fatal(err)
	}
	chip := c.Open()
	defer chip.Close()
	recovery = NewRecoveryKey()
	if err := Create(device, recovery, chip); err != nil {
		t.Fatal(err)
	}
	c.Restart()
	return device, recovery
}

// opens tries to unlock the partition with the key in the TPM, as a boot would.
func opens(c *tpmtest.Chip, device string) (once bool, err error) {
	chip := c.Open()
	defer chip.Close()
	return Open(device, "", chip)
}

func TestAMachineOpensItsPartition(t *testing.T) {
	c := tpmtest.New(t)
	device, recovery := partition(t, c)
	if once, err := opens(c, device); err != nil || once {
		t.Errorf("Open() = %v, %v; want it opened, and every time", once, err)
	}
	if err := OpenWith(device, "",
		NormalizeRecoveryKey(strings.ToLower(strings.ReplaceAll(recovery, "-", " ")))); err != nil {
		t.Errorf("the recovery key: %v", err)
	}
	if err := OpenWith(device, "", NewRecoveryKey()); !errors.Is(err, ErrWrongKey) {
		t.Errorf("another recovery key: %v; want %v", err, ErrWrongKey)
	}
}

func TestAPartitionIsEncryptedOnceItIsFinished(t *testing.T) {
	plain := filepath.Join(t.TempDir(), "plain")
	if err := os.WriteFile(plain, make([]byte, 1<<20), 0o600); err != nil {
		t.Fatal(err)
	}
	device, _ := partition(t, tpmtest.New(t))
	want := func(device string, want State) {
		t.Helper()
		if got, err := StateOf(device); err != nil || got != want {
			t.Errorf("StateOf() = %v, %v; want %v", got, err, want)
		}
	}
	want(plain, Plain)
	want(device, Unfinished)
	if err := Finish(device); err != nil {
		t.Fatal(err)
	}
	want(device, Encrypted)
	f, err := os.OpenFile(device, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteAt(make([]byte, 4096), 0); err != nil {
		t.Fatal(err)
	}
	want(device, Encrypted) // recognized by the backup header
}

func TestRecoveryKeyEnrollsNewTPM(t *testing.T) {
	old, c := tpmtest.New(t), tpmtest.New(t)
	device, recovery := partition(t, old)
	if _, err := opens(c, device); !errors.Is(err, tpm.ErrOther) {
		t.Errorf("Open() = %v; want %v", err, tpm.ErrOther)
	}
	chip := c.Open()
	if err := CheckTPMKey(device, chip); !errors.Is(err, tpm.ErrOther) {
		t.Errorf("CheckTPMKey() = %v; want %v", err, tpm.ErrOther)
	}
	if err := Seal(device, recovery, chip, false); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(chip.Lock(), CheckTPMKey(device, chip)); err != nil {
		t.Errorf("CheckTPMKey() of a locked TPM: %v", err)
	}
	chip.Close()
	c.Restart()
	if _, err := opens(c, device); err != nil {
		t.Errorf("Open() with the new TPM: %v", err)
	}
	if _, err := opens(old, device); !errors.Is(err, tpm.ErrOther) {
		t.Errorf("Open() with the old TPM = %v; want %v", err, tpm.ErrOther)
	}
}

func TestOneBootKeyIgnoresSecureBoot(t *testing.T) {
	c := tpmtest.New(t)
	device, recovery := partition(t, c)
	chip := c.Open()
	if err := Seal(device, recovery, chip, true); err != nil {
		t.Fatal(err)
	}
	chip.Close()
	c.Measure()
	if once, err := opens(c, device); err != nil || !once {
		t.Errorf("Open() = %v, %v; want it opened, once", once, err)
	}
	m, err := read(device)
	if err != nil || len(m.Keyslots) != 2 || len(m.Tokens) != 1 {
		t.Errorf("the header has %d keys and %d tokens, %v; want the recovery key and one in the TPM",
			len(m.Keyslots), len(m.Tokens), err)
	}
}
