package evidence

import (
	"bytes"
	"context"
	"crypto"
	"crypto/x509"
	"encoding/json"
	"testing"

	"github.com/secure-systems-lab/go-securesystemslib/dsse"
)

// certVerifier is a dsse.Verifier for the key of a certificate.
type certVerifier struct{ *x509.Certificate }

func (v certVerifier) KeyID() (string, error)   { return v.SerialNumber.Text(16), nil }
func (v certVerifier) Public() crypto.PublicKey { return v.PublicKey }
func (v certVerifier) Verify(_ context.Context, data, sig []byte) error {
	return v.CheckSignature(x509.ECDSAWithSHA256, data, sig)
}

func TestReferenceImplementationVerifiesEnvelope(t *testing.T) {
	s := newSite(t)
	verifier, err := dsse.NewMultiEnvelopeVerifier(2, certVerifier{s.a.pair().Leaf}, certVerifier{s.b.pair().Leaf})
	if err != nil {
		t.Fatal(err)
	}
	verify := func(e Envelope) error {
		encoded, err := json.Marshal(e)
		if err != nil {
			t.Fatal(err)
		}
		var decoded dsse.Envelope
		if err := json.Unmarshal(encoded, &decoded); err != nil {
			t.Fatal(err)
		}
		_, err = verifier.Verify(t.Context(), &decoded)
		return err
	}

	e, err := seal(Record{Site: "north", Writer: "host-a", Kind: Move, Text: "guest main1 moved"})
	if err != nil {
		t.Fatal(err)
	}
	e.Signatures = s.by(s.a, s.b)(e)
	if err := verify(e); err != nil {
		t.Errorf("Verify() = %v; want both signatures accepted", err)
	}
	e.Payload = bytes.Replace(e.Payload, []byte("main1"), []byte("main2"), 1)
	if verify(e) == nil {
		t.Error("Verify() of a modified payload = nil; want an error")
	}
}
