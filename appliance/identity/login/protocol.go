// Package login gives a user's laptop a certificate, and connects the command line to a site with it.
//
// The laptop reaches a server through the enrolment front end, which is not trusted:
//
//	laptop                                            daemon
//	   api.GetLoginKey                          -->
//	                                            <--   the CAs and a public key, signed by the CA
//	the user confirms the CA's fingerprint
//	   api.LogInLaptop: the password and a      -->   checks the password
//	   signing request, encrypted (RFC 9180)
//	                                            <--   the certificate and the hosts' addresses, signed by the CA
//
// So the front end learns no password, and can replace neither the laptop's key nor the addresses. A renewal sends the
// present certificate and a signature of its key instead of the password.
package login

import (
	"context"
	"crypto/ecdh"
	"crypto/ecdsa"
	"crypto/hpke"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/identity/pki"
	"bumpless/migrate/link"
)

// The purposes of the CA's signatures.
const (
	purposeKey   = "login key"
	purposeGrant = "login grant"
)

var kem, kdf, aead = hpke.DHKEM(ecdh.P256()), hpke.HKDFSHA256(), hpke.AES256GCM()

func info(name string) []byte { return []byte("bumpless user login 1 " + name) }

// offer is the message in the response to api.GetLoginKey.
type offer struct {
	Site string `json:"site"`
	Host string `json:"host"`
	Key  []byte `json:"key"`
}

// secret is the plain text of api.SealedLogin.Sealed.
type secret struct {
	// Request is the signing request for the laptop's new key.
	Request  []byte `json:"request"`
	Password string `json:"password,omitempty"`
	// Certificate is the certificate to renew, in DER, and Proof is its key's signature of Request.
	Certificate []byte `json:"certificate,omitempty"`
	Proof       []byte `json:"proof,omitempty"`
}

func (s secret) digest() []byte {
	sum := sha256.Sum256(slices.Concat(info("renewal "), s.Request))
	return sum[:]
}

// grant is the message in the response to api.LogInLaptop.
type grant struct {
	Certificate []byte      `json:"certificate"`
	Profile     api.Profile `json:"profile"`
}

// Request is a decrypted login.
type Request struct {
	api.Credentials
	// Request is the signing request for the laptop's new key.
	Request []byte
	// Renews is a certificate whose key the laptop has proved, or nil for a login with a password. It is not verified.
	Renews *x509.Certificate
}

// Server is the daemon's side of the protocol.
type Server struct {
	CA      pki.Online
	Profile func() api.Profile
	// Issue authenticates a request, and returns its certificate.
	Issue func(context.Context, Request) ([]byte, error)

	once sync.Once
	key  hpke.PrivateKey // never leaves the daemon's memory
	err  error
}

func (s *Server) privateKey() (hpke.PrivateKey, error) {
	s.once.Do(func() { s.key, s.err = kem.GenerateKey() })
	return s.key, s.err
}

func (s *Server) signed(purpose string, message any) (signed api.Signed, err error) {
	if signed.Message, err = json.Marshal(message); err == nil {
		signed.Signature, err = s.CA.Sign(purpose, signed.Message)
	}
	signed.Signer = []byte(s.Profile().CAs)
	return signed, err
}

// Key handles api.GetLoginKey.
func (s *Server) Key(context.Context) (api.Signed, error) {
	key, err := s.privateKey()
	if err != nil {
		return api.Signed{}, err
	}
	return s.signed(purposeKey, offer{Site: s.Profile().Site, Host: s.CA.Host, Key: key.PublicKey().Bytes()})
}

// LogIn handles api.LogInLaptop.
func (s *Server) LogIn(ctx context.Context, sealed api.SealedLogin) (api.Signed, error) {
	key, err := s.privateKey()
	if err != nil {
		return api.Signed{}, err
	}
	text, err := hpke.Open(key, kdf, aead, info(sealed.Name), sealed.Sealed)
	var r Request
	if err == nil {
		r, err = parseSecret(sealed.Name, text)
	}
	if err != nil { // the error could quote a password
		return api.Signed{}, api.Refusef("malformed", "the server cannot read the login: repeat it")
	}
	cert, err := s.Issue(ctx, r)
	if err != nil {
		return api.Signed{}, err
	}
	return s.signed(purposeGrant, grant{cert, s.Profile()})
}

func parseSecret(name string, text []byte) (r Request, err error) {
	var s secret
	if err := json.Unmarshal(text, &s); err != nil {
		return r, err
	}
	r = Request{Credentials: api.Credentials{Name: name, Password: s.Password}, Request: s.Request}
	if s.Certificate == nil {
		return r, nil
	}
	if r.Renews, err = x509.ParseCertificate(s.Certificate); err != nil {
		return Request{}, err
	}
	key, ok := r.Renews.PublicKey.(*ecdsa.PublicKey)
	if !ok || r.Renews.Subject.CommonName != name || !ecdsa.VerifyASN1(key, s.digest(), s.Proof) {
		return Request{}, errors.New("the laptop has not proved the certificate's key")
	}
	return r, nil
}

// Greeting is what a server states about itself. It proves nothing until the user or a Profile confirms one of its CAs.
type Greeting struct {
	Site, Host string
	CAs        pki.Trust

	conn   api.Conn
	signed api.Signed
	key    []byte
}

// Greet asks the server behind conn for its Greeting.
func Greet(ctx context.Context, conn api.Conn) (*Greeting, error) {
	signed, err := api.GetLoginKey.Call(ctx, conn, api.Nothing{})
	if err != nil {
		return nil, err
	}
	g, err := parseGreeting(signed)
	if err != nil {
		return nil, fmt.Errorf("the server's answer is invalid: %w", err)
	}
	g.conn = conn
	return g, nil
}

func parseGreeting(signed api.Signed) (*Greeting, error) {
	var o offer
	cas, err := pki.ParseTrust(signed.Signer)
	if err == nil {
		err = json.Unmarshal(signed.Message, &o)
	}
	if err == nil {
		err = errors.Join(config.SiteName(o.Site), config.HostName(o.Host))
	}
	return &Greeting{Site: o.Site, Host: o.Host, CAs: cas, signed: signed, key: o.Key}, err
}

// From reports whether the greeting comes from a site with the given CAs, or with their successors.
func (g *Greeting) From(known pki.Trust) bool {
	return known.Merge(g.CAs).Verify(purposeKey, g.signed.Message, g.signed.Signature) == nil
}

// LogIn sends a password, unless the greeting is not from a site with the known CAs. It returns the new profile.
func (g *Greeting) LogIn(ctx context.Context, known pki.Trust, c api.Credentials) (*Profile, error) {
	return g.request(ctx, known, c.Name, func(s *secret) error {
		s.Password = c.Password
		return nil
	})
}

// renew is like LogIn, but proves the key of a certificate.
func (g *Greeting) renew(ctx context.Context, known pki.Trust, old tls.Certificate) (*Profile, error) {
	return g.request(ctx, known, old.Leaf.Subject.CommonName, func(s *secret) (err error) {
		key, ok := old.PrivateKey.(*ecdsa.PrivateKey)
		if !ok {
			return errors.New("the key is not an ECDSA key")
		}
		s.Certificate = old.Leaf.Raw
		s.Proof, err = ecdsa.SignASN1(rand.Reader, key, s.digest())
		return err
	})
}

func (g *Greeting) request(ctx context.Context, known pki.Trust, name string, prove func(*secret) error) (*Profile, error) {
	if !g.From(known) {
		return nil, errors.New("the server does not belong to the site with that CA; no password was sent")
	}
	key, request, err := pki.NewRequest()
	if err != nil {
		return nil, err
	}
	s := secret{Request: request}
	if err := prove(&s); err != nil {
		return nil, err
	}
	text, err1 := json.Marshal(s)
	public, err2 := kem.NewPublicKey(g.key)
	if err := errors.Join(err1, err2); err != nil {
		return nil, err
	}
	sealed, err := hpke.Seal(public, kdf, aead, info(name), text)
	if err != nil {
		return nil, err
	}
	signed, err := api.LogInLaptop.Call(ctx, g.conn, api.SealedLogin{Name: name, Sealed: sealed})
	if err != nil {
		return nil, err
	}
	var got grant
	if err = known.Merge(g.CAs).Verify(purposeGrant, signed.Message, signed.Signature); err == nil {
		err = json.Unmarshal(signed.Message, &got)
	}
	if err == nil {
		_, err = link.ParsePair(got.Certificate, key) // an earlier login's grant has another key
	}
	if err != nil {
		return nil, fmt.Errorf("the server's answer is invalid: %w", err)
	}
	return &Profile{
		Site: g.Site, Hosts: got.Profile.Hosts, Preferred: g.Host, cas: []byte(got.Profile.CAs),
		pair: slices.Concat(got.Certificate, key),
	}, nil
}
