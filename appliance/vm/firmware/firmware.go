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

// Kind of firmware that a guest boots its disks with.
type Kind string

// Kinds of firmware. A guest with a kernel has none.
const (
	BIOS       Kind = "bios"
	UEFI       Kind = "uefi"
	UEFISecure Kind = "uefi-secure" // starts what Microsoft or a key of the guest's owner has signed
)

// flash are the two images of an UEFI: its code, and the variables that a new guest begins with.
type flash struct{ code, variables string }

// dirs of Debian and Ubuntu, and of Fedora and its relatives.
var dirs = []string{"/usr/share/OVMF", "/usr/share/edk2/ovmf"}

// flashes by kind. Images of 4 MiB only: those of 2 MiB are no longer built, and both ends of
// a move need the same size.
var flashes = map[Kind]flash{
	UEFI:       {"OVMF_CODE_4M.fd", "OVMF_VARS_4M.fd"},
	UEFISecure: {"OVMF_CODE_4M.secboot.fd", "OVMF_VARS_4M.ms.fd"},
}

// Find the two images of an UEFI on this host: its code, and the variables that a new guest begins with.
func Find(kind Kind) (code, variables string, err error) {
	f, known := flashes[kind]
	if !known {
		return "", "", fmt.Errorf("there is no firmware %q", kind)
	}
	for _, dir := range dirs {
		code, variables = filepath.Join(dir, f.code), filepath.Join(dir, f.variables)
		if _, err := os.Stat(code); err == nil {
			return code, variables, nil
		}
	}
	return "", "", fmt.Errorf("firmware %s (%s) is not on this host: install the package ovmf", kind, f.code)
}

// IsUEFI tells whether a guest with this firmware has UEFI variables.
func (k Kind) IsUEFI() bool { return k == UEFI || k == UEFISecure }

// MakeVariables makes this host's file of a guest's UEFI variables in dir where there is none. A move
// brings them along in the stream, and QEMU writes them when the guest runs.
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
		return fmt.Errorf("read the first UEFI variables: %w", err)
	}
	path := filepath.Join(dir, variablesFile)
	info, err := os.Stat(path)
	switch {
	case err == nil && info.Size() == int64(len(fresh)):
		return nil
	case err == nil:
		return fmt.Errorf("UEFI variables %s have %d bytes, the firmware here wants %d: put back the package ovmf that they were made with, or delete the file (boot entries are then found anew)",
			path, info.Size(), len(fresh))
	case !errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("look at the UEFI variables: %w", err)
	}
	return writeVariables(path, fresh)
}

// variablesFile of a guest, below its folder on this host.
const variablesFile = "uefi-variables.fd"

func writeVariables(path string, content []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return fmt.Errorf("make the UEFI variables: %w", err)
	}
	if err := atomicfile.Write(path, content, 0o600); err != nil {
		return fmt.Errorf("make the UEFI variables: %w", err)
	}
	return nil
}

// Arguments describe the firmware to QEMU, with the guest's variables in dir.
func Arguments(kind Kind, dir string) ([]string, error) {
	if !kind.IsUEFI() {
		return nil, nil
	}
	code, _, err := Find(kind)
	if err != nil {
		return nil, err
	}
	a := []string{"-drive", "if=pflash,unit=0,format=raw,readonly=on,file=" + comma(code),
		"-drive", "if=pflash,unit=1,format=raw,auto-read-only=off,file=" + comma(filepath.Join(dir, variablesFile))}
	if kind == UEFISecure {
		// The guest's system must not write to the variables past the firmware.
		a = append(a, "-machine", "smm=on", "-global", "driver=cfi.pflash01,property=secure,value=on")
	}
	return a, nil
}

// comma doubles the commas of a path, as QEMU's options want it.
func comma(path string) string { return strings.ReplaceAll(path, ",", ",,") }
