// Package tpm seals small secrets to a machine's TPM 2.0. A secret can be unsealed only on the same machine, only while
// the Secure Boot state is unchanged, and only between boot and the call to Lock.
//
// At each boot, the firmware and systemd's stub measure the firmware, the boot loader and the kernel image into the
// TPM's registers (PCRs). Of these measurements, the policy uses only PCR 7. It covers the Secure Boot state, its keys,
// and the certificate that verified the booted image (TCG PC Client Platform Firmware Profile, 3.3.4), so signed
// updates do not change it. PCRs 4 and 11 contain hashes of the kernel image and change with each version.
package tpm

import (
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/google/go-tpm/tpm2"
	"github.com/google/go-tpm/tpm2/transport"
)

// Device is the machine's TPM, behind the kernel's resource manager.
const Device = "/dev/tpmrm0"

// Errors that an operator can act on.
var (
	ErrNone    = errors.New("this machine has no working TPM 2.0")
	ErrChanged = errors.New("the state of Secure Boot or its keys has changed since the key was sealed")
	ErrOther   = errors.New("the key was sealed by another TPM, or this one was cleared")
	ErrLocked  = errors.New("the TPM is locked and releases no key until the next boot")
)

// The TPM registers (PCRs) whose values must match to unseal a secret.
const (
	securePCR = 7
	// lockPCR is zero after boot until Lock extends it. Neither the firmware nor any other part of the image writes to
	// it.
	lockPCR = 15
)

// TPM is a connection to a TPM 2.0.
type TPM struct{ t transport.TPMCloser }

// Open connects to the TPM at the given device path. It returns ErrNone if the TPM is missing or does not respond.
func Open(device string) (*TPM, error) {
	f, err := os.OpenFile(device, os.O_RDWR, 0)
	if errors.Is(err, os.ErrNotExist) {
		return nil, ErrNone
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNone, err)
	}
	return New(f)
}

// New returns a TPM that communicates over rw, for example with an emulator. It closes rw on failure.
func New(rw io.ReadWriteCloser) (*TPM, error) {
	t := &TPM{transport.FromReadWriteCloser(rw)}
	if _, err := t.pcr(securePCR); err != nil {
		return nil, errors.Join(fmt.Errorf("%w: %w", ErrNone, err), rw.Close())
	}
	return t, nil
}

// Close closes the connection.
func (t *TPM) Close() error { return t.t.Close() }

// Lock prevents all software on this machine from unsealing secrets until the next boot.
func (t *TPM) Lock() error {
	digest := make([]byte, digestSize)
	digest[0] = 1
	_, err := tpm2.PCRExtend{
		PCRHandle: tpm2.AuthHandle{Handle: tpm2.TPMHandle(lockPCR), Auth: tpm2.PasswordAuth(nil)},
		Digests:   tpm2.TPMLDigestValues{Digests: []tpm2.TPMTHA{{HashAlg: tpm2.TPMAlgSHA256, Digest: digest}}},
	}.Execute(t.t)
	if err != nil {
		return fmt.Errorf("lock the TPM: %w", err)
	}
	return nil
}

// digestSize is the size of a SHA-256 digest in bytes. Every TPM 2.0 has a SHA-256 PCR bank.
const digestSize = 32

func (t *TPM) pcr(number uint) ([]byte, error) {
	r, err := tpm2.PCRRead{PCRSelectionIn: selection(number)}.Execute(t.t)
	if err != nil {
		return nil, fmt.Errorf("read PCR %d: %w", number, err)
	}
	if len(r.PCRValues.Digests) != 1 || len(r.PCRValues.Digests[0].Buffer) != digestSize {
		return nil, fmt.Errorf("read PCR %d: the TPM returned no SHA-256 value", number)
	}
	return r.PCRValues.Digests[0].Buffer, nil
}

func selection(pcrs ...uint) tpm2.TPMLPCRSelection {
	return tpm2.TPMLPCRSelection{PCRSelections: []tpm2.TPMSPCRSelection{{
		Hash:      tpm2.TPMAlgSHA256,
		PCRSelect: tpm2.PCClientCompatible.PCRs(pcrs...),
	}}}
}
