package efivars

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// keyVariables are the Secure Boot variables in the sequence of writing. The platform key (PK) comes last, because it
// ends the firmware's setup mode (UEFI 2.10, 32.3).
var keyVariables = []struct{ name, guid string }{
	{"db", "d719b2cb-3d3a-4596-a3bc-dad00e67656f"},
	{"KEK", globalVariables},
	{"PK", globalVariables},
}

const globalVariables = "8be4df61-93ca-11d2-aa0d-00e098032b8c"

// keyAttributes is attributes plus the flag for time-based authenticated writes.
const keyAttributes = 0x27

// SecureBoot reports whether Secure Boot is enabled.
func SecureBoot(dir string) bool { return flag(dir, "SecureBoot") }

// Certificates returns the contents of the variable db, which lists the certificates that Secure Boot trusts.
func Certificates(dir string) ([]byte, error) {
	const most = 64 << 10 // a PC with its vendor's and Microsoft's certificates has 5 KB
	b, err := os.ReadFile(filepath.Join(dir, keyVariables[0].name+"-"+keyVariables[0].guid))
	if err != nil {
		return nil, err
	}
	if len(b) < 4 || len(b) > most {
		return nil, fmt.Errorf("variable db has %d bytes, want 4 to %d", len(b), most)
	}
	return b[4:], nil
}

// Enroll writes the Secure Boot keys (db, KEK, PK) from the folder from to the firmware, which must be in setup mode.
// From the next boot on, the firmware starts only programs signed with those keys.
func Enroll(dir, from string) error {
	if !flag(dir, "SetupMode") {
		return errors.New("the firmware already has Secure Boot keys; clear them in the firmware setup first")
	}
	for _, v := range keyVariables {
		key, err := os.ReadFile(filepath.Join(from, v.name))
		if err != nil {
			return fmt.Errorf("enroll keys for Secure Boot: %w", err)
		}
		b := append(binary.LittleEndian.AppendUint32(nil, keyAttributes), key...)
		if err := os.WriteFile(filepath.Join(dir, v.name+"-"+v.guid), b, 0o644); err != nil {
			return fmt.Errorf("enroll keys for Secure Boot: %w", err)
		}
	}
	return nil
}

func flag(dir, name string) bool {
	b, err := read(dir, name+"-"+globalVariables)
	return err == nil && len(b) == 1 && b[0] == 1
}
