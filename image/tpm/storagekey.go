package tpm

import "github.com/google/go-tpm/tpm2"

// nonceSize is the size of a session nonce in bytes.
const nonceSize = 16

// storageKey is the TPM's storage root key, under which secrets are sealed.
type storageKey struct {
	handle tpm2.TPMHandle
	name   tpm2.TPM2BName
	// salt protects a session's parameters from eavesdropping on the bus between CPU and TPM.
	salt tpm2.AuthOption
}

// storageKey derives the storage root key. It stays the same until the TPM is cleared (TCG TPM v2.0 Provisioning
// Guidance, 7.5.1).
func (t *TPM) storageKey() (storageKey, error) {
	key, err := tpm2.CreatePrimary{
		PrimaryHandle: tpm2.TPMRHOwner,
		InPublic:      tpm2.New2B(tpm2.ECCSRKTemplate),
	}.Execute(t.t)
	if err != nil {
		return storageKey{}, err
	}
	public, err := key.OutPublic.Contents()
	if err != nil {
		t.flush(key.ObjectHandle)
		return storageKey{}, err
	}
	return storageKey{key.ObjectHandle, key.Name, tpm2.Salted(key.ObjectHandle, *public)}, nil
}

// flush frees the TPM's memory. The kernel does so too when the device is closed.
func (t *TPM) flush(handle tpm2.TPMHandle) {
	_, _ = tpm2.FlushContext{FlushHandle: handle}.Execute(t.t)
}
