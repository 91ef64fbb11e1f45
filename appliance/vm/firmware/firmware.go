package firmware

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"bumpless/appliance/host/atomicfile"
)

// Kind is the type of firmware that boots a guest from its disks.
type Kind string

// Kinds of firmware. A guest that boots a kernel file directly has no firmware kind.
const (
	BIOS       Kind = "bios"
	UEFI       Kind = "uefi"
	UEFISecure Kind = "uefi-secure" // boots only code signed by Microsoft or with a key of the guest's owner
)

// flash names the two images of a UEFI firmware: its code, and the template for a new guest's variables.
type flash struct{ code, variables string }

// dirs are the OVMF directories of Debian and Ubuntu, and of Fedora and its derivatives.
var dirs = []string{"/usr/share/OVMF", "/usr/share/edk2/ovmf"}

// flashes lists the firmware files for each kind of UEFI. Only the 4 MiB builds of OVMF are used, because the 2 MiB
// builds are discontinued and both hosts of a move need the same size.
var flashes = map[Kind]flash{
	UEFI:       {"OVMF_CODE_4M.fd", "OVMF_VARS_4M.fd"},
	UEFISecure: {"OVMF_CODE_4M.secboot.fd", "OVMF_VARS_4M.ms.fd"},
}

// Find returns the paths of this host's UEFI code image and of the template for a new guest's variables.
func Find(kind Kind) (code, variables string, err error) {
	f, known := flashes[kind]
	if !known {
		return "", "", fmt.Errorf("unknown firmware %q", kind)
	}
	for _, dir := range dirs {
		code, variables = filepath.Join(dir, f.code), filepath.Join(dir, f.variables)
		if _, err := os.Stat(code); err == nil {
			return code, variables, nil
		}
	}
	return "", "", fmt.Errorf("firmware %s (%s) is not on this host: install the package ovmf", kind, f.code)
}

// IsUEFI reports whether k is a UEFI firmware, which has variables.
func (k Kind) IsUEFI() bool { return k == UEFI || k == UEFISecure }

// MakeVariables creates the guest's UEFI variables file in dir if it does not exist. With UEFISecure, it adds the
// Secure Boot keys to variables that have none. A move carries the variables in the migration stream, and QEMU writes
// them to the file when the guest resumes.
func MakeVariables(kind Kind, dir string) error {
	if !kind.IsUEFI() {
		return nil
	}
	_, template, err := Find(kind)
	if err != nil {
		return err
	}
	fresh, err := os.ReadFile(template)
	if err != nil {
		return fmt.Errorf("read the UEFI variables template: %w", err)
	}
	path := filepath.Join(dir, VariablesFile)
	own, err := os.ReadFile(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return writeVariables(path, fresh)
	case err != nil:
		return fmt.Errorf("read the UEFI variables: %w", err)
	case len(own) != len(fresh):
		return fmt.Errorf("UEFI variables %s have %d bytes, but this host's firmware needs %d: "+
			"reinstall the ovmf package that created them, or run `bumpless guest reset-firmware GUEST --keep-tpm` "+
			"(the firmware then detects the boot entries again)",
			path, len(own), len(fresh))
	case kind != UEFISecure || HasPlatformKey(own):
		return nil
	}
	enrolled, err := enrol(fresh, own)
	if err != nil {
		return fmt.Errorf("%w: run `bumpless guest reset-firmware GUEST --keep-tpm`", err)
	}
	if err := writeVariables(filepath.Join(dir, unenrolledFile), own); err != nil {
		return err
	}
	return writeVariables(path, enrolled)
}

func writeVariables(path string, content []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return fmt.Errorf("create the UEFI variables: %w", err)
	}
	if err := atomicfile.Write(path, content, 0o600); err != nil {
		return fmt.Errorf("create the UEFI variables: %w", err)
	}
	return nil
}

// VariablesBlock is QEMU's name for the flash memory that Arguments fills with the UEFI variables.
const VariablesBlock = "system.flash1"

// Arguments returns the QEMU arguments for the firmware. dir contains the guest's UEFI variables.
func Arguments(kind Kind, dir string) ([]string, error) {
	if !kind.IsUEFI() {
		return nil, nil
	}
	code, _, err := Find(kind)
	if err != nil {
		return nil, err
	}
	a := []string{"-drive", "if=pflash,unit=0,format=raw,readonly=on,file=" + comma(code),
		"-drive", "if=pflash,unit=1,format=raw,auto-read-only=off,file=" + comma(filepath.Join(dir, VariablesFile))}
	if kind == UEFISecure {
		// System Management Mode (SMM) keeps the guest's operating system from writing the UEFI variables without going
		// through the firmware.
		a = append(a, "-machine", "smm=on", "-global", "driver=cfi.pflash01,property=secure,value=on")
	}
	return a, nil
}

// comma escapes a path for a QEMU option by doubling its commas.
func comma(path string) string { return strings.ReplaceAll(path, ",", ",,") }
