package pki

import (
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
)

// HostSignature is a signature by a host's own key.
type HostSignature struct {
	// Chain has the host's certificate and its intermediate certificates, in DER.
	Chain [][]byte `json:"chain"`
	Value []byte   `json:"value"`
}

// SignAsHost signs a message with a host's key. purpose is as in Online.Sign.
func SignAsHost(pair tls.Certificate, purpose string, message []byte) (HostSignature, error) {
	key, ok := pair.PrivateKey.(*ecdsa.PrivateKey)
	if !ok {
		return HostSignature{}, errors.New("this host's key is not an ECDSA key")
	}
	value, err := ecdsa.SignASN1(rand.Reader, key, digest(purpose, message))
	return HostSignature{pair.Certificate, value}, err
}

// Check returns an error unless the key of a certificate has signed the message. It does not verify the certificate.
func (s HostSignature) Check(by *x509.Certificate, purpose string, message []byte) error {
	if !verify(by, purpose, message, s.Value) {
		return fmt.Errorf("the signature of %.64q is wrong", by.Subject.CommonName)
	}
	return nil
}
