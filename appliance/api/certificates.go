package api

import (
	"context"
	"crypto/x509"
	"errors"

	"bumpless/appliance/config"
)

// Endpoints of the site's CA.
var (
	GetCertificates = endpoint[Nothing, Certificates](Route{
		Name: "pki/status", Effect: EffectRead,
		Summary: "list the site's CAs and the certificates of its hosts",
	})
	RenewCertificate = endpoint[RenewRequest, Accepted](Route{
		Name: "pki/renew", Effect: EffectAdminister, Hosts: servers,
		Summary: "give a host a new key and a new certificate",
	})
	RotateCA = endpoint[RotateRequest, Accepted](Route{
		Name: "pki/rotate-ca", Effect: EffectAdminister,
		Summary: "begin to replace the site's CA; the hosts complete the rotation by themselves",
	})
	IssueCertificate = endpoint[IssueRequest, Issued](Route{
		Name: "pki/issue", Effect: EffectHostFiles,
		Summary: "issue a certificate with a user's role for a program, such as Prometheus",
	})
	GetProfile = endpoint[Nothing, Profile](Route{
		Name: "pki/profile", Effect: EffectRead,
		Summary: "return what a laptop needs to reach the site: its CAs and the addresses of its hosts",
	})

	PeerCredentials = endpoint[HostCredentials, HostCredentials](Route{
		Name: "peer/credentials", Effect: EffectInternal, Hosts: hosts,
		Summary: "exchange the trusted CAs and the hosts' newest certificates",
	})
	PeerRenew = endpoint[PEM, PEM](Route{
		Name: "peer/renew", Effect: EffectInternal, Hosts: hosts,
		Summary: "renew the caller's own certificate",
	})
	PeerCAKey = endpoint[Nothing, PEM](Route{
		Name: "peer/ca-key", Effect: EffectInternal, Hosts: servers,
		Summary: "return the CA's key to a caller whose certificate was issued to a server",
	})
)

// Endpoints of `bumpless user login`. Package login describes the protocol.
var (
	GetLoginKey = endpoint[Nothing, Signed](Route{
		Name: "enrol/login-key", Effect: EffectLogIn,
		Summary: "return the key with which a laptop encrypts its login, signed by the CA",
	})
	LogInLaptop = endpoint[SealedLogin, Signed](Route{
		Name: "enrol/login", Effect: EffectLogIn,
		Summary: "check a user's password or present certificate, and return a new certificate",
	})
)

// SealedLogin is a login that only the daemon can read.
type SealedLogin struct {
	// Name is the account's name, for the audit trail. The encryption authenticates it.
	Name   string `json:"name"`
	Sealed []byte `json:"sealed"`
}

// PEM is a signing request, a certificate or a key. It must not be logged.
type PEM struct {
	Text string `json:"text"`
}

// RenewRequest names the host whose certificate is renewed.
type RenewRequest struct {
	Host   string `json:"host"`
	DryRun bool   `json:"dry_run,omitempty"`
}

// IssueRequest asks for the certificate of a program.
type IssueRequest struct {
	Name string `json:"name"`
	Role string `json:"role"`
	// Request is a signing request in PEM. Only its key is used.
	Request string `json:"request"`
}

// Issued is a certificate with the content of ca.crt, both in PEM.
type Issued struct {
	Certificate string `json:"certificate"`
	CAs         string `json:"cas"`
}

// RotateRequest asks for a new CA.
type RotateRequest struct {
	DryRun bool `json:"dry_run,omitempty"`
}

// HostCredentials is what a host has in its pki_dir, without the keys.
type HostCredentials struct {
	// CAs is the content of ca.crt.
	CAs string `json:"cas"`
	// Certificate is the host's certificate in DER.
	Certificate []byte `json:"certificate"`
	// Signs is true if the host has the key of its newest CA.
	Signs bool `json:"signs"`
}

// Certificates describes the site's CAs and the certificates of its hosts.
type Certificates struct {
	// Online is true if the servers issue certificates, and false for an offline CA.
	Online bool `json:"online"`
	// CAs lists the CAs, newest first.
	CAs   []CA              `json:"cas"`
	Hosts []HostCertificate `json:"hosts"`
	// Waiting states what a rotation of the CA waits for. It is "" if there is no rotation.
	Waiting string `json:"waiting,omitempty"`
}

// CA describes a certificate authority of the site.
type CA struct {
	Fingerprint string `json:"fingerprint"`
	ExpiresAtMs int64  `json:"expires_at_ms"`
	// Retired is true if the CA only verifies old records and backups.
	Retired bool `json:"retired,omitempty"`
}

// HostCertificate describes a host's certificate. If the host does not answer, only Host and Error are set.
type HostCertificate struct {
	Host string `json:"host"`
	// Serial is the serial number that revokes the certificate with all its renewals.
	Serial      string `json:"serial,omitempty"`
	Renewals    uint64 `json:"renewals"`
	ExpiresAtMs int64  `json:"expires_at_ms,omitempty"`
	// Signs is true if the host has the key of the newest CA.
	Signs bool   `json:"signs"`
	Error string `json:"error,omitempty"`
}

// Profile is what a laptop needs to reach a site, apart from its own certificate.
type Profile struct {
	Site string `json:"site"`
	// CAs is the content of ca.crt.
	CAs   string        `json:"cas"`
	Hosts []ProfileHost `json:"hosts"`
	// HasLeader is true if the answering host knows a leader.
	HasLeader bool `json:"has_leader"`
}

// ProfileHost is the address of a host's API.
type ProfileHost struct {
	Name      string   `json:"name"`
	Witness   bool     `json:"witness,omitempty"`
	Addresses []string `json:"addresses"`
	APIPort   int      `json:"api_port"`
}

// ProfileHosts returns the addresses at which the hosts of a site serve users.
func ProfileHosts(site config.Site) (list []ProfileHost) {
	for _, h := range site.Hosts {
		p := ProfileHost{Name: h.Name, Witness: h.Role == config.Witness, APIPort: h.APIPort}
		if a := h.ManagementAPIAddress(); a != "" {
			p.Addresses = []string{a}
		}
		p.Addresses = append(p.Addresses, h.ControlAddresses()...)
		list = append(list, p)
	}
	return list
}

// ErrCertificateRejected is the cause of an error if a host has ended the TLS handshake because of the caller's
// certificate.
var ErrCertificateRejected = errors.New("the certificate is rejected")

type certificateKey struct{}

// WithCertificate returns the context of a request whose sender has proved the key of a verified certificate.
func WithCertificate(ctx context.Context, c *x509.Certificate) context.Context {
	return context.WithValue(ctx, certificateKey{}, c)
}

// CertificateOf returns the certificate that WithCertificate has added, or nil.
func CertificateOf(ctx context.Context) *x509.Certificate {
	c, _ := ctx.Value(certificateKey{}).(*x509.Certificate)
	return c
}
