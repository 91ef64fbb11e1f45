// Package enrolment has the token and the protocol with which a machine joins a site, and the client of the enrolment
// front end.
//
//	machine                                        server that has created the token
//	Request{}                  -- enrol/offer -->  changes nothing
//	                           <-- Offer --------  the site, its release, and the settings of a replaced host
//	Request{Host, CSR}         -- enrol/join --->  commits replicated.UseToken
//	                           <-- Welcome ------  the machine's certificate
//
// The machine then fetches the configuration over mutual TLS, like every host.
//
// The token's secret never leaves the machine. The machine derives a key from it and signs each request. The server
// signs each response, together with the request, with its host key. The token pins that server's name and its CA. So
// a relay of the messages, including the front end, can neither change them nor use the token. No message is
// secret.
package enrolment

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/identity/pki"
	"bumpless/ha/replicated"
)

// Request is the message of a joining machine. A request for an Offer has only a nonce and the release.
type Request struct {
	// Nonce makes the response to an earlier request useless.
	Nonce   string `json:"nonce"`
	Release string `json:"release"`
	// Offset names the part that Token.ReleasePart wants.
	Offset int64 `json:"offset,omitempty"`
	// Host has the machine's settings. They are ignored if the machine replaces a host.
	Host config.Host `json:"host,omitzero"`
	// CSR is the machine's certificate signing request in PEM. It proves that the machine has its key.
	CSR string `json:"csr,omitempty"`
	// Certificate is the machine's certificate in PEM, if the site has an offline CA.
	Certificate string `json:"certificate,omitempty"`
}

// Offer describes the site to a machine with a token.
type Offer struct {
	Release string `json:"release"`
	// Local is the host file of the answering server.
	Local config.Local `json:"local"`
	// Server has the addresses of the answering server, and Hosts has the addresses of all hosts.
	Server config.Host   `json:"server"`
	Hosts  []config.Host `json:"hosts"`
	// Members lists the names that a new host cannot take.
	Members []string `json:"members,omitempty"`
	// Role is the role that the token grants.
	Role string `json:"role"`
	// Host has the settings that the machine must take, because it replaces that host or has joined as that host.
	Host *config.Host `json:"host,omitempty"`
	// Used is true if a machine has used the token. Only that machine can use it again.
	Used bool `json:"used,omitempty"`
	// OfflineCA is true if the site cannot issue the machine's certificate.
	OfflineCA bool `json:"offline_ca,omitempty"`
}

// Welcome is the response to a successful join.
type Welcome struct {
	// Certificate is the machine's certificate, and CAs has the certificates of the site's CAs, in PEM.
	Certificate string `json:"certificate"`
	CAs         string `json:"cas"`
}

// ErrImpostor is returned for a response that the token's server has not signed.
var ErrImpostor = errors.New("the answer does not come from the server that has created the token, so it was " +
	"ignored and the token is not used up: check that this machine is connected to the right LAN, and that no other " +
	"machine has the server's address; if the site has changed its CA, create a new token")

// Offer asks the server for its offer.
func (t Token) Offer(ctx context.Context, server api.Conn, release string) (Offer, error) {
	return exchange[Offer](ctx, t, server, api.GetOffer, Request{Release: release})
}

// Join uses the token. A machine with the same key may repeat it.
func (t Token) Join(ctx context.Context, server api.Conn, r Request) (Welcome, error) {
	return exchange[Welcome](ctx, t, server, api.Join, r)
}

// ReleasePart returns a part of the update bundle of the server's release. The server does not sign the part, so the
// caller must verify the bundle and its version.
func (t Token) ReleasePart(ctx context.Context, server api.Conn, offset int64) (api.ReleasePart, error) {
	request, err := t.sign(api.GetRelease.Route, Request{Offset: offset})
	if err != nil {
		return api.ReleasePart{}, err
	}
	return api.GetRelease.Call(ctx, server, request)
}

func (t Token) sign(route *api.Route, r Request) (request api.Signed, err error) {
	r.Nonce, request.Signer = rand.Text(), t.key().Public().(ed25519.PublicKey)
	request.Message, err = json.Marshal(r)
	request.Signature = ed25519.Sign(t.key(), requestText(route, request))
	return request, err
}

func exchange[Out any](
	ctx context.Context, t Token, server api.Conn, e api.Endpoint[api.Signed, api.Signed], r Request,
) (out Out, err error) {
	request, err := t.sign(e.Route, r)
	if err != nil {
		return out, err
	}
	response, err := e.Call(ctx, server, request)
	if err != nil {
		return out, err
	}
	if !t.verify(request, response) {
		return out, ErrImpostor
	}
	return out, json.Unmarshal(response.Message, &out)
}

func requestText(r *api.Route, request api.Signed) []byte {
	return slices.Concat([]byte("bumpless "+r.Name+"\x00"), request.Message)
}

// responseDigest covers the request's signature, and with it the route and the whole request.
func responseDigest(request, response api.Signed) []byte {
	sum := sha256.Sum256(slices.Concat([]byte("bumpless enrolment response\x00"), request.Signature, response.Message))
	return sum[:]
}

// verify reports whether the pinned server has signed the response. It ignores the dates of the certificates, because
// the clock of a new machine is often wrong, and the token expires anyway.
func (t Token) verify(request, response api.Signed) bool {
	chain := certificates(response.Signer)
	if len(chain) == 0 || pki.RoleOf(chain[0]) != pki.HostRole {
		return false
	}
	server := chain[0]
	pinned := slices.ContainsFunc(chain[1:], func(ca *x509.Certificate) bool {
		return pinOf(ca, server.Subject.CommonName) == t.pin && server.CheckSignatureFrom(ca) == nil
	})
	key, ok := server.PublicKey.(*ecdsa.PublicKey)
	return pinned && ok && ecdsa.VerifyASN1(key, responseDigest(request, response), response.Signature)
}

// certificates returns the valid certificates in a PEM text.
func certificates(text []byte) (list []*x509.Certificate) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if c, err := x509.ParseCertificate(block.Bytes); err == nil && block.Type == "CERTIFICATE" {
			list = append(list, c)
		}
	}
	return list
}

// ErrUnknownToken is the refusal of a request that no token of the site has signed.
var ErrUnknownToken = api.Refusef("unknown-token",
	"the site does not know this token: it was cancelled, or belongs to another site; "+
		"run `bumpless host token` on a server for a new token")

// Used returns the refusal of a token that another machine has used to join as the named host.
func Used(host string) error {
	r := replicated.TokenUsed(host)
	return api.Refusef(r.Code, "%s", r.Text)
}

// Open returns the message of a request. known reports whether the site has a token with that Token.Hash. The message
// is parsed only if such a token has signed it.
func Open(route *api.Route, request api.Signed, known func(hash string) bool) (r Request, err error) {
	if len(request.Signer) != ed25519.PublicKeySize || len(request.Message) > MaxBody || !known(hashOf(request.Signer)) ||
		!ed25519.Verify(request.Signer, requestText(route, request), request.Signature) {
		return r, ErrUnknownToken
	}
	if err := json.Unmarshal(request.Message, &r); err != nil {
		return r, api.Refusef("malformed", "invalid request: %v", err)
	}
	return r, nil
}

// Server is the identity with which a server creates tokens and answers requests.
type Server struct {
	Pair tls.Certificate
	// CAs has the certificates of the site's CAs in PEM.
	CAs []byte
}

// Issuer returns the certificate of the CA that has signed the host certificate c.
func (s Server) Issuer(c *x509.Certificate) (*x509.Certificate, error) {
	for _, ca := range certificates(s.CAs) {
		if c.CheckSignatureFrom(ca) == nil {
			return ca, nil
		}
	}
	return nil, fmt.Errorf("the site's CA has not signed the certificate of %.64q", c.Subject.CommonName)
}

// Answer returns the signed response to a request.
func (s Server) Answer(request api.Signed, message any) (response api.Signed, err error) {
	if response.Message, err = json.Marshal(message); err != nil {
		return response, err
	}
	response.Signer = append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Pair.Leaf.Raw}), s.CAs...)
	key := s.Pair.PrivateKey.(crypto.Signer) // as documented for tls.Certificate
	response.Signature, err = key.Sign(rand.Reader, responseDigest(request, response), crypto.SHA256)
	return response, err
}
