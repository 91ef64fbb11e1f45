package trust

import (
	"bytes"
	"crypto/x509"
	"errors"

	"bumpless/appliance/identity/pki"
	"bumpless/migrate/link"
)

// Sign returns this host's signature of a message. purpose is a noun that no other kind of message uses.
func (s *Store) Sign(purpose string, message []byte) (pki.HostSignature, error) {
	return pki.SignAsHost(s.credentials.Pair(), purpose, message)
}

// Verify returns the certificate of the host that has signed a message. It refuses a certificate that could not open a
// connection now, because it is revoked, superseded, or from a retired CA.
func (s *Store) Verify(purpose string, message []byte, signature pki.HostSignature) (*x509.Certificate, error) {
	signer, err := s.credentials.Verify(signature.Chain, pki.HostRole, func(c *x509.Certificate) error {
		if c.Subject.CommonName == s.self && !bytes.Equal(c.Raw, s.credentials.Pair().Leaf.Raw) {
			return errors.New("the certificate is not this host's present certificate")
		}
		return errors.Join(s.checkRevoked(c.Subject.CommonName, link.SerialOf(c)), s.CheckRenewal(c))
	})
	if err != nil {
		return nil, err
	}
	return signer, signature.Check(signer, purpose, message)
}
