package tpm

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/google/go-tpm/tpm2"
	"github.com/google/go-tpm/tpm2/transport"
)

// Sealed is an encrypted secret that only one particular TPM can decrypt.
type Sealed struct {
	Public  []byte `json:"public"`
	Private []byte `json:"private"`
	// AnyState is true if the secret can be unsealed regardless of the Secure Boot state.
	AnyState bool `json:"any_state,omitempty"`
}

// maxPart is the maximum size of Public and of Private in bytes. For a 32-byte key they have 78 and 126 bytes.
const maxPart = 1024

// ParseSealed decodes a Sealed from JSON and checks its sizes.
func ParseSealed(text []byte) (s Sealed, err error) {
	if len(text) > 4*maxPart {
		return s, fmt.Errorf("read a sealed key: %d bytes, want at most %d", len(text), 4*maxPart)
	}
	if err := json.Unmarshal(text, &s); err != nil {
		return Sealed{}, fmt.Errorf("read a sealed key: %w", err)
	}
	for _, part := range [][]byte{s.Public, s.Private} {
		if len(part) == 0 || len(part) > maxPart {
			return Sealed{}, fmt.Errorf("read a sealed key: a part has %d bytes, want 1 to %d", len(part), maxPart)
		}
	}
	return s, nil
}

// Seal binds a secret of at most 128 bytes to this TPM and to the current Secure Boot state. After Lock, the secret
// cannot be unsealed until the next boot. If anyState is true, the secret is not bound to the Secure Boot state.
func (t *TPM) Seal(secret []byte, anyState bool) (Sealed, error) {
	fail := func(err error) (Sealed, error) { return Sealed{}, fmt.Errorf("seal a key: %w", err) }
	policy, err := t.policy(anyState)
	if err != nil {
		return fail(err)
	}
	parent, err := t.storageKey()
	if err != nil {
		return fail(err)
	}
	defer t.flush(parent.handle)
	made, err := tpm2.Create{
		ParentHandle: tpm2.AuthHandle{
			Handle: parent.handle,
			Name:   parent.name,
			Auth:   tpm2.HMAC(tpm2.TPMAlgSHA256, nonceSize, parent.salt, tpm2.AESEncryption(128, tpm2.EncryptIn)),
		},
		InSensitive: tpm2.TPM2BSensitiveCreate{Sensitive: &tpm2.TPMSSensitiveCreate{
			Data: tpm2.NewTPMUSensitiveCreate(&tpm2.TPM2BSensitiveData{Buffer: secret}),
		}},
		InPublic: tpm2.New2B(tpm2.TPMTPublic{
			Type: tpm2.TPMAlgKeyedHash, NameAlg: tpm2.TPMAlgSHA256, AuthPolicy: tpm2.TPM2BDigest{Buffer: policy},
			// The object has no password to guess, so exempt it from the dictionary attack lockout, which others can
			// trigger.
			ObjectAttributes: tpm2.TPMAObject{FixedTPM: true, FixedParent: true, NoDA: true},
		}),
	}.Execute(t.t)
	if err != nil {
		return fail(err)
	}
	return Sealed{Public: made.OutPublic.Bytes(), Private: made.OutPrivate.Buffer, AnyState: anyState}, nil
}

// Unseal returns the secret, or ErrOther, ErrChanged or ErrLocked.
func (t *TPM) Unseal(s Sealed) ([]byte, error) {
	fail := func(err error) ([]byte, error) { return nil, fmt.Errorf("unseal a key: %w", err) }
	parent, err := t.storageKey()
	if err != nil {
		return fail(err)
	}
	defer t.flush(parent.handle)
	item, err := tpm2.Load{
		ParentHandle: tpm2.AuthHandle{Handle: parent.handle, Name: parent.name, Auth: tpm2.PasswordAuth(nil)},
		InPrivate:    tpm2.TPM2BPrivate{Buffer: s.Private}, InPublic: tpm2.BytesAs2B[tpm2.TPMTPublic](s.Public),
	}.Execute(t.t)
	if errors.Is(err, tpm2.TPMRCIntegrity) {
		err = ErrOther
	}
	if err != nil {
		return fail(err)
	}
	defer t.flush(item.ObjectHandle)
	asked := tpm2.Policy(tpm2.TPMAlgSHA256, nonceSize,
		func(_ transport.TPM, session tpm2.TPMISHPolicy, _ tpm2.TPM2BNonce) error {
			_, err := tpm2.PolicyPCR{PolicySession: session, Pcrs: selection(pcrsOf(s.AnyState)...)}.Execute(t.t)
			return err
		}, parent.salt, tpm2.AESEncryption(128, tpm2.EncryptOut))
	got, err := tpm2.Unseal{ItemHandle: tpm2.AuthHandle{
		Handle: item.ObjectHandle,
		Name:   item.Name,
		Auth:   asked,
	}}.Execute(t.t)
	if errors.Is(err, tpm2.TPMRCPolicyFail) {
		err = t.policyError()
	}
	if err != nil {
		return fail(err)
	}
	return got.OutData.Buffer, nil
}

// policyError returns ErrLocked or ErrChanged, depending on which PCR made the policy check fail.
func (t *TPM) policyError() error {
	lock, err := t.pcr(lockPCR)
	if err == nil && !bytes.Equal(lock, make([]byte, digestSize)) {
		return ErrLocked
	}
	return errors.Join(ErrChanged, err)
}

func pcrsOf(anyState bool) []uint {
	if anyState {
		return []uint{lockPCR}
	}
	return []uint{securePCR, lockPCR}
}

// policy returns the digest of a policy that requires lockPCR to be zero and, unless anyState is set, PCR 7 to keep its
// current value.
func (t *TPM) policy(anyState bool) ([]byte, error) {
	sum := sha256.New()
	if !anyState {
		secure, err := t.pcr(securePCR)
		if err != nil {
			return nil, err
		}
		sum.Write(secure)
	}
	sum.Write(make([]byte, digestSize))
	c, err := tpm2.NewPolicyCalculator(tpm2.TPMAlgSHA256)
	if err != nil {
		return nil, err
	}
	err = tpm2.PolicyPCR{
		PcrDigest: tpm2.TPM2BDigest{Buffer: sum.Sum(nil)},
		Pcrs:      selection(pcrsOf(anyState)...),
	}.Update(c)
	return c.Hash().Digest, err
}
