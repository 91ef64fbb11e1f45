// Package luks encrypts a partition with LUKS2, which any Linux system can open. The partition has two kinds of keys: a
// recovery key for the operator, and a random key that is sealed by this machine's TPM. The sealed key is stored in the
// LUKS header and unlocks the partition at each boot.
package luks

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"

	"bumpless/image/tpm"
)

// ErrWrongKey means that the key matches no key slot of the partition.
var ErrWrongKey = errors.New("this key does not open the partition")

var errNoKey = errors.New("the partition has no TPM-sealed key")

// State is the encryption state of a partition.
type State int

// The encryption states of a partition.
const (
	Plain      State = iota // not encrypted
	Unfinished              // Create was called, Finish was not
	Encrypted
)

// Offsets and sizes in bytes within a LUKS2 header (LUKS2 On-Disk Format Specification, 2.1 and 2.2). A partition has a
// second header as a backup.
const (
	magicSize = 8 // with the version
	labelAt   = 24
	labelSize = 48
)

var magics = map[int64]string{0: "LUKS\xba\xbe\x00\x02", 16 << 10: "SKUL\xba\xbe\x00\x02"}

// finished is the LUKS label that Finish sets. It marks a partition that may contain data.
const finished = "bumpless-data"

// StateOf returns the encryption state of a partition. One intact header is sufficient.
func StateOf(device string) (State, error) {
	f, err := os.Open(device)
	if err != nil {
		return Plain, err
	}
	defer f.Close()
	state := Plain
	for at, magic := range magics {
		b := make([]byte, labelAt+labelSize)
		if _, err := f.ReadAt(b, at); err != nil {
			return Plain, fmt.Errorf("read %s: %w", device, err)
		}
		if string(b[:magicSize]) != magic {
			continue
		}
		state = max(state, Unfinished)
		if strings.TrimRight(string(b[labelAt:]), "\x00") == finished {
			state = Encrypted
		}
	}
	return state, nil
}

// Finish marks a newly created partition as complete, so that StateOf returns Encrypted.
func Finish(device string) error {
	_, err := cryptsetup(nil, nil, "config", "--label", finished, device)
	return err
}

// fastKeys selects the cheapest key derivation. All keys are long and random, so they need no protection from guessing.
var fastKeys = []string{"--pbkdf", "pbkdf2", "--pbkdf-force-iterations", "1000"}

// Create formats a partition as LUKS2 with the recovery key and a key sealed in the TPM. It destroys the existing
// content.
func Create(device, recovery string, t *tpm.TPM) error {
	args := append([]string{"luksFormat", "--type", "luks2", "--cipher", "aes-xts-plain64", "--key-size", "512",
		"--key-file", "{0}"}, fastKeys...)
	if _, err := cryptsetup(nil, []string{recovery}, append(args, device)...); err != nil {
		return fmt.Errorf("encrypt %s: %w", device, err)
	}
	return Seal(device, recovery, t, false)
}

// Open unlocks the partition as /dev/mapper/NAME with a key from the TPM. If once is true, that key was sealed for a
// single boot, and the caller must replace it by calling Seal.
func Open(device, name string, t *tpm.TPM) (once bool, err error) {
	fail := func(err error) (bool, error) { return false, fmt.Errorf("open %s: %w", device, err) }
	m, err := read(device)
	if err != nil {
		return fail(err)
	}
	err = errNoKey
	for _, s := range m.sealed() {
		var key []byte
		if key, err = t.Unseal(s); err != nil {
			continue
		}
		if err = OpenWith(device, name, string(key)); err == nil {
			return s.AnyState, nil
		}
	}
	return fail(err)
}

// CheckTPMKey returns nil if the TPM has sealed one of the partition's keys. It does not unlock the partition.
func CheckTPMKey(device string, t *tpm.TPM) error {
	m, err := read(device)
	if err != nil {
		return err
	}
	err = errNoKey
	for _, s := range m.sealed() {
		if _, err = t.Unseal(s); err == nil || errors.Is(err, tpm.ErrLocked) {
			return nil
		}
	}
	return err
}

// OpenWith unlocks the partition with the given key, such as the recovery key. If name is empty, it only tests the key.
func OpenWith(device, name, key string) error {
	args := []string{"open", "--key-file", "{0}", device}
	if name == "" {
		args = append(args, "--test-passphrase")
	} else {
		args = append(args, name)
	}
	_, err := cryptsetup(nil, []string{key}, args...)
	return err
}

// Close removes the device that Open or OpenWith has created.
func Close(name string) error {
	_, err := cryptsetup(nil, nil, "close", name)
	return err
}

// Seal adds a new TPM-sealed key to the partition and then removes the older sealed keys, so a power cut always leaves
// a working key. If anyState is true, the key does not depend on the Secure Boot state. Use that for a single boot that
// changes the state.
func Seal(device, recovery string, t *tpm.TPM, anyState bool) error {
	fail := func(err error) error { return fmt.Errorf("seal a key of %s: %w", device, err) }
	before, err := read(device)
	if err != nil {
		return fail(err)
	}
	key := make([]byte, 32)
	_, _ = rand.Read(key) // never fails
	sealed, err := t.Seal(key, anyState)
	if err != nil {
		return fail(err)
	}
	slot := before.freeSlot()
	args := append([]string{"luksAddKey", "--key-slot", slot, "--key-file", "{0}"}, fastKeys...)
	if _, err := cryptsetup(nil, []string{recovery, string(key)}, append(args, device, "{1}")...); err != nil {
		return fail(err)
	}
	text, err := json.Marshal(token{Type: tokenType, Keyslots: []string{slot}, Sealed: sealed})
	if err == nil {
		_, err = cryptsetup(text, nil, "token", "import", "--json-file", "-", device)
	}
	if err == nil {
		err = before.removeSealed(device)
	}
	if err != nil {
		return fail(err)
	}
	return nil
}
