// Package efivars stores the state of an appliance's installed versions in EFI variables, and selects the entry that
// the boot loader starts. The firmware writes each variable atomically, and the variables do not depend on any disk.
package efivars

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"unicode/utf16"

	"golang.org/x/sys/unix"

	"bumpless/image/disk"
	"bumpless/image/slot"
)

// Dir is where the kernel shows the variables (efivarfs).
const Dir = "/sys/firmware/efi/efivars"

// Variable names with their vendor GUIDs. The first belongs to Bumpless, the others to systemd-boot (Boot Loader
// Interface, systemd.io).
const (
	stateVariable   = "BumplessVersions-62756d70-6c65-7373-8000-766172730001"
	defaultVariable = "LoaderEntryDefault-4a67b082-0a4c-41cf-b6c7-440b29bb8c4f"
	onceVariable    = "LoaderEntryOneShot-4a67b082-0a4c-41cf-b6c7-440b29bb8c4f"
)

// attributes marks a variable as non-volatile and accessible at boot time and at run time.
const attributes = 7

// maxState is the maximum size of a variable in bytes.
const maxState = 8 << 10

// Load reads the version state. If the variable does not exist yet, it returns the zero state of a new host.
func Load(dir string) (s slot.State, err error) {
	b, err := read(dir, stateVariable)
	if errors.Is(err, os.ErrNotExist) || err == nil && len(b) == 0 {
		return s, nil
	}
	if err == nil {
		err = json.Unmarshal(b, &s)
	}
	if err != nil {
		return slot.State{}, fmt.Errorf("read the state of the versions: %w", err)
	}
	return s, nil
}

// Save writes the version state and then the boot loader's variables. The good version becomes the default entry, and a
// requested version becomes the one-shot entry.
func Save(dir string, s slot.State) error {
	b, err := json.Marshal(s)
	if err == nil {
		err = write(dir, stateVariable, b)
	}
	if err == nil && s.Good != "" {
		err = write(dir, defaultVariable, text(disk.KernelFile(s.Good)))
	}
	once := []byte(nil) // removes the variable
	if s.BootRequested && s.Starting != s.Good {
		once = text(disk.KernelFile(s.Starting))
	}
	if err == nil {
		err = write(dir, onceVariable, once)
	}
	if err != nil {
		return fmt.Errorf("write the state of the versions: %w", err)
	}
	return nil
}

// text encodes s as NUL-terminated UTF-16, the format that the boot loader expects.
func text(s string) []byte {
	var b []byte
	for _, c := range append(utf16.Encode([]rune(s)), 0) {
		b = binary.LittleEndian.AppendUint16(b, c)
	}
	return b
}

func read(dir, name string) ([]byte, error) {
	b, err := os.ReadFile(filepath.Join(dir, name))
	if err != nil {
		return nil, err
	}
	if len(b) < 4 || len(b) > maxState {
		return nil, fmt.Errorf("variable %s has %d bytes, want 4 to %d", name, len(b), maxState)
	}
	return b[4:], nil // skip the attributes
}

// write replaces a variable atomically, with a single system call. It skips an unchanged value to limit flash wear.
// Empty data removes the variable.
func write(dir, name string, data []byte) error {
	path := filepath.Join(dir, name)
	old, err := read(dir, name)
	if err == nil && string(old) == string(data) || errors.Is(err, os.ErrNotExist) && len(data) == 0 {
		return nil
	}
	if err == nil {
		if err := makeWritable(path); err != nil {
			return err
		}
	}
	if len(data) == 0 {
		return os.Remove(path)
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o644)
	if err != nil {
		return err
	}
	_, err = f.Write(append(binary.LittleEndian.AppendUint32(nil, attributes), data...))
	return errors.Join(err, f.Close())
}

// makeWritable clears the immutable flag, with which the kernel protects variables from accidental deletion
// (Documentation/filesystems/efivarfs.rst).
func makeWritable(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	const immutable = 0x10 // FS_IMMUTABLE_FL
	flags, err := unix.IoctlGetUint32(int(f.Fd()), unix.FS_IOC_GETFLAGS)
	if errors.Is(err, unix.ENOTTY) || err == nil && flags&immutable == 0 {
		return nil
	}
	if err != nil {
		return err
	}
	return unix.IoctlSetPointerInt(int(f.Fd()), unix.FS_IOC_SETFLAGS, int(flags&^immutable))
}
