package tpm_test

import (
	"encoding/json"
	"errors"
	"reflect"
	"strings"
	"testing"

	"github.com/google/go-tpm/tpm2"
	"github.com/google/go-tpm/tpm2/transport"

	"bumpless/image/tpm"
	"bumpless/image/tpm/tpmtest"
)

const secret = "the key of a disk"

// seal seals the test secret and then simulates a reboot.
func seal(t *testing.T, c *tpmtest.Chip, anyState bool) tpm.Sealed {
	t.Helper()
	chip := c.Open()
	defer chip.Close()
	s, err := chip.Seal([]byte(secret), anyState)
	if err != nil {
		t.Fatal(err)
	}
	c.Restart()
	return s
}

func unseal(c *tpmtest.Chip, s tpm.Sealed) (string, error) {
	chip := c.Open()
	defer chip.Close()
	b, err := chip.Unseal(s)
	return string(b), err
}

func TestTheSameMachineUnsealsAfterARestart(t *testing.T) {
	c := tpmtest.New(t)
	if got, err := unseal(c, seal(t, c, false)); err != nil || got != secret {
		t.Errorf("Unseal() = %q, %v; want %q", got, err, secret)
	}
}

func TestAnotherTPMDoesNotUnseal(t *testing.T) {
	s := seal(t, tpmtest.New(t), false)
	if got, err := unseal(tpmtest.New(t), s); !errors.Is(err, tpm.ErrOther) {
		t.Errorf("Unseal() = %q, %v; want %v", got, err, tpm.ErrOther)
	}
}

func TestAChangedStateOfSecureBootDoesNotUnseal(t *testing.T) {
	c := tpmtest.New(t)
	s := seal(t, c, false)
	c.Measure()
	if got, err := unseal(c, s); !errors.Is(err, tpm.ErrChanged) {
		t.Errorf("Unseal() = %q, %v; want %v", got, err, tpm.ErrChanged)
	}
	s = seal(t, c, true)
	c.Measure()
	if got, err := unseal(c, s); err != nil || got != secret {
		t.Errorf("Unseal() of what was sealed to any state = %q, %v; want %q", got, err, secret)
	}
}

func TestALockedTPMUnsealsAfterTheNextStart(t *testing.T) {
	c := tpmtest.New(t)
	for _, anyState := range []bool{false, true} {
		chip := c.Open()
		if err := chip.Lock(); err != nil {
			t.Fatal(err)
		}
		s, err := chip.Seal([]byte(secret), anyState) // can be unsealed only after the next boot
		if err != nil {
			t.Fatal(err)
		}
		if got, err := chip.Unseal(s); !errors.Is(err, tpm.ErrLocked) {
			t.Errorf("Unseal() = %q, %v; want %v", got, err, tpm.ErrLocked)
		}
		chip.Close()
		c.Restart()
		if got, err := unseal(c, s); err != nil || got != secret {
			t.Errorf("Unseal() after a restart = %q, %v; want %q", got, err, secret)
		}
	}
}

// An attacker who guesses passwords triggers a lockout that lasts for hours. It must not affect the sealed key.
func TestATPMThatIsLockedOutUnseals(t *testing.T) {
	c := tpmtest.New(t)
	s := seal(t, c, false)
	c.Raw(guess)
	if got, err := unseal(c, s); err != nil || got != secret {
		t.Errorf("Unseal() = %q, %v; want %q", got, err, secret)
	}
}

// guess sends wrong passwords until the TPM enters its lockout mode.
func guess(t transport.TPM) error {
	parent, err := tpm2.CreatePrimary{
		PrimaryHandle: tpm2.TPMRHOwner,
		InPublic:      tpm2.New2B(tpm2.ECCSRKTemplate),
	}.Execute(t)
	if err != nil {
		return err
	}
	defer tpm2.FlushContext{FlushHandle: parent.ObjectHandle}.Execute(t)
	handle := tpm2.AuthHandle{Handle: parent.ObjectHandle, Name: parent.Name, Auth: tpm2.PasswordAuth(nil)}
	made, err := tpm2.Create{
		ParentHandle: handle,
		InSensitive: tpm2.TPM2BSensitiveCreate{Sensitive: &tpm2.TPMSSensitiveCreate{
			UserAuth: tpm2.TPM2BAuth{Buffer: []byte("password")},
			Data:     tpm2.NewTPMUSensitiveCreate(&tpm2.TPM2BSensitiveData{Buffer: []byte("x")}),
		}},
		InPublic: tpm2.New2B(tpm2.TPMTPublic{
			Type:             tpm2.TPMAlgKeyedHash,
			NameAlg:          tpm2.TPMAlgSHA256,
			ObjectAttributes: tpm2.TPMAObject{FixedTPM: true, FixedParent: true, UserWithAuth: true},
		}),
	}.Execute(t)
	if err != nil {
		return err
	}
	item, err := tpm2.Load{ParentHandle: handle, InPrivate: made.OutPrivate, InPublic: made.OutPublic}.Execute(t)
	if err != nil {
		return err
	}
	defer tpm2.FlushContext{FlushHandle: item.ObjectHandle}.Execute(t)
	for range 100 {
		_, err = tpm2.Unseal{ItemHandle: tpm2.AuthHandle{
			Handle: item.ObjectHandle,
			Name:   item.Name,
			Auth:   tpm2.PasswordAuth([]byte("guess")),
		}}.Execute(t)
		if errors.Is(err, tpm2.TPMRCLockout) {
			return nil
		}
	}
	return errors.Join(errors.New("the TPM takes any number of guesses"), err)
}

func TestOpenWithoutTPM(t *testing.T) {
	for _, device := range []string{t.TempDir() + "/none", "/dev/null"} {
		if _, err := tpm.Open(device); !errors.Is(err, tpm.ErrNone) {
			t.Errorf("Open(%s) = %v; want %v", device, err, tpm.ErrNone)
		}
	}
}

func FuzzParseSealed(f *testing.F) {
	f.Add(`{"public":"AAE=","private":"AAE=","any_state":true}`)
	f.Add(`{"public":"","private":"AAE="}`)
	f.Add(`{"public":"` + strings.Repeat("A", 2000) + `"}`)
	f.Fuzz(func(t *testing.T, text string) {
		s, err := tpm.ParseSealed([]byte(text))
		if err != nil {
			return
		}
		b, err := json.Marshal(s)
		if err != nil {
			t.Fatal(err)
		}
		if again, err := tpm.ParseSealed(b); err != nil || !reflect.DeepEqual(again, s) {
			t.Errorf("ParseSealed(%q) is written as %s, which is read as %+v, %v", text, b, again, err)
		}
	})
}
