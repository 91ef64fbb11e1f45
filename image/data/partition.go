// Package data mounts an appliance's data partition at boot. What it does depends on the partition's state:
//
//	never used         format it, with encryption if a TPM is available
//	encrypted          unlock it with the key in the TPM; if that fails, Unlock accepts the recovery key
//	damaged            repair it
//	reset requested    erase and format it
package data

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"bumpless/image/luks"
	"bumpless/image/tpm"
)

// Partition is an appliance's data partition.
type Partition struct {
	Device string // such as /dev/sda4
	Dir    string // where it is mounted
	// Warn is called for problems that do not prevent the mount, but that the operator should know about.
	Warn func(error)
}

// Files in the top folder of the data partition.
const (
	// ResetFile is the file that makes the next boot erase and recreate the data partition.
	ResetFile = "factory-reset"
	// recoveryFile contains the recovery key. It reveals nothing more, because a reader already has access to all data.
	recoveryFile = "recovery.key"
)

// The device mapper name and path of the unlocked partition.
const (
	mapping       = "data"
	mappingDevice = "/dev/mapper/" + mapping
)

// Mount mounts the partition, after formatting or repairing it if necessary. It then locks the TPM, which releases no
// key until the next boot.
func (p Partition) Mount() error {
	state, err := luks.StateOf(p.Device)
	if err != nil {
		return err
	}
	chip, err := openTPM(state == luks.Encrypted)
	if err == nil {
		defer func() {
			if err := errors.Join(chip.Lock(), chip.Close()); err != nil {
				p.Warn(err)
			}
		}()
	}
	empty, err := isEmpty(p.Device)
	if err != nil {
		return err
	}
	if empty || state == luks.Unfinished {
		return p.create(chip)
	}
	if state == luks.Encrypted {
		err = p.mountEncrypted(chip)
	} else {
		err = p.mountRepaired(p.Device)
	}
	if err != nil {
		return err
	}
	if _, err := os.Stat(filepath.Join(p.Dir, ResetFile)); err != nil {
		return nil // no factory reset was requested
	}
	if err := p.unmount(state); err != nil {
		return fmt.Errorf("factory reset: %w", err)
	}
	return p.create(chip)
}

// tpmTimeout is how long to wait for a slow TPM if the partition is encrypted.
const tpmTimeout = 10 * time.Second

func openTPM(needed bool) (chip *tpm.TPM, err error) {
	for end := time.Now().Add(tpmTimeout); ; time.Sleep(100 * time.Millisecond) {
		if chip, err = tpm.Open(tpm.Device); err == nil || !needed || time.Now().After(end) {
			return chip, err
		}
	}
}

// mountEncrypted opens the partition with the TPM's key.
func (p Partition) mountEncrypted(chip *tpm.TPM) error {
	if chip == nil {
		return fmt.Errorf("open %s: %w", p.Device, tpm.ErrNone)
	}
	once, err := false, error(nil)
	if _, there := os.Stat(mappingDevice); there != nil { // the device already exists if this process was restarted
		once, err = luks.Open(p.Device, mapping, chip)
	}
	if err != nil {
		return err
	}
	if err := p.mountRepaired(mappingDevice); err != nil {
		return errors.Join(err, luks.Close(mapping))
	}
	if !once {
		return nil
	}
	recovery, err := p.RecoveryKey()
	if err == nil {
		err = luks.Seal(p.Device, recovery, chip, false)
	}
	if err != nil { // the next boot retries
		p.Warn(err)
	}
	return nil
}

func (p Partition) mountRepaired(device string) error {
	// Exit status 1 means that e2fsck has corrected errors. The mount reports any remaining problem.
	if err := run("e2fsck", "-p", device); err != nil && !correctable(err) {
		if err := run("e2fsck", "-y", device); err != nil && !correctable(err) {
			return err
		}
	}
	return p.mount(device)
}

func (p Partition) mount(device string) error {
	if err := unix.Mount(device, p.Dir, "ext4",
		unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC|unix.MS_NOATIME, "errors=remount-ro"); err != nil {
		return fmt.Errorf("mount %s: %w", device, err)
	}
	return nil
}

func (p Partition) unmount(state luks.State) error {
	err := unix.Unmount(p.Dir, 0)
	if err == nil && state == luks.Encrypted {
		err = luks.Close(mapping)
	}
	return err
}

// Unlock opens an encrypted partition with the recovery key that a user has typed, and mounts it over the temporary
// tmpfs. It also seals a new key in this machine's TPM for later boots, and calls Warn if that fails.
func (p Partition) Unlock(typed string) error {
	key := luks.NormalizeRecoveryKey(typed)
	if err := luks.OpenWith(p.Device, mapping, key); err != nil {
		return err
	}
	if err := p.mountRepaired(mappingDevice); err != nil {
		return errors.Join(err, luks.Close(mapping))
	}
	chip, err := tpm.Open(tpm.Device)
	if err == nil {
		err = errors.Join(luks.Seal(p.Device, key, chip, false), chip.Close())
	}
	if err != nil {
		p.Warn(fmt.Errorf("the next boot will need the recovery key again: %w", err))
	}
	return nil
}

// RecoveryKey returns the recovery key of the mounted partition, or "" if the partition is not encrypted.
func (p Partition) RecoveryKey() (string, error) {
	b, err := os.ReadFile(filepath.Join(p.Dir, recoveryFile))
	if errors.Is(err, os.ErrNotExist) {
		return "", nil
	}
	return string(b), err
}

// Encrypted reports whether the partition is encrypted.
func (p Partition) Encrypted() bool {
	state, err := luks.StateOf(p.Device)
	return err == nil && state != luks.Plain
}

// Protection returns a text for the operator that describes whether the partition is encrypted and what unlocks it.
func (p Partition) Protection() string {
	state, err := luks.StateOf(p.Device)
	if err != nil {
		return err.Error()
	}
	chip, err := tpm.Open(tpm.Device)
	if err == nil {
		if state != luks.Plain {
			err = luks.CheckTPMKey(p.Device, chip)
		}
		err = errors.Join(err, chip.Close())
	}
	switch {
	case state != luks.Plain && err == nil:
		return "encrypted; this machine's TPM opens it"
	case state != luks.Plain:
		return "encrypted; only the recovery key opens it: " + err.Error()
	case err == nil:
		return "not encrypted, although this machine has a TPM; `factory-reset` erases and encrypts it"
	}
	return "not encrypted: " + err.Error()
}

// AllowChange lets the next boot unlock the partition even if the Secure Boot state or keys have changed. It does
// nothing if the partition is not encrypted.
func (p Partition) AllowChange() error {
	recovery, err := p.RecoveryKey()
	if err != nil || recovery == "" {
		return err
	}
	chip, err := tpm.Open(tpm.Device)
	if err != nil {
		return err
	}
	return errors.Join(luks.Seal(p.Device, recovery, chip, true), chip.Close())
}

// run executes a program. If the program fails, the error includes its output.
func run(name string, args ...string) error {
	if out, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", name, err, strings.TrimSpace(string(out)))
	}
	return nil
}

// correctable reports whether err is the exit status with which e2fsck signals that it has corrected errors.
func correctable(err error) bool {
	var e interface{ ExitCode() int }
	return errors.As(err, &e) && e.ExitCode() == 1
}
