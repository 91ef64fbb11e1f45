// Package pki creates a site's CA and issues certificates for its hosts and users. Every network connection in
// Bumpless is authenticated with one of these certificates.
//
//	DIR/ca.crt  DIR/ca.key          an offline CA (see Authority); keep its key in a safe
//	DIR/HOST.ca-key                 a server's copy of the key of an online CA (see Online)
//	DIR/NAME.crt  DIR/NAME.key      a host, a user, a log receiver or a relay
//	DIR/ca.crl                      the revocation list for relays (see Revoke)
//
// The subject's common name is the name of the host or user. Its organisational unit is the role, which is HOST for
// a host and an IEC 62351-8 role for a user.
package pki

import (
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"bumpless/appliance/config"
	"bumpless/appliance/host/atomicfile"
)

// HostRole is the role in a host's certificate. The site's membership decides whether the host is a server, a witness
// or neither.
const HostRole = "HOST"

// LogReceiverRole is the role of a syslog server. It cannot open a connection to a host, or pose as a host.
const LogReceiverRole = "LOG"

// relayRole is the role of a relay of `bumpless relay`.
const relayRole = "RELAY"

// Roles lists the roles that a user can have (IEC 62351-8, table 1).
var Roles = []string{"VIEWER", "OPERATOR", "ENGINEER", "INSTALLER", "SECADM", "SECAUD", "RBACMNT"}

// The lifetimes of certificates in years. Substation servers run unattended for years, and the CA must outlive them.
const (
	authorityYears = 25
	leafYears      = 10
)

// Authority is an offline certificate authority (CA): a folder on a machine that is not a host.
type Authority struct {
	dir  string
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
	// Now returns the time from which new certificates are valid. Open sets it to time.Now.
	Now func() time.Time
}

// Init creates a CA for the named site in dir. It fails if dir already contains one.
func Init(dir, site string) (*Authority, error) {
	if err := config.SiteName(site); err != nil {
		return nil, fmt.Errorf("create the site's CA: %.80q: %w", site, err)
	}
	for _, file := range []string{"ca.crt", "ca.key"} {
		if _, err := os.Lstat(filepath.Join(dir, file)); err == nil {
			return nil, fmt.Errorf("create the site's CA: %s already contains a CA, "+
				"and replacing it would invalidate every certificate of the site: use another folder", dir)
		}
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("create the site's CA: %w", err)
	}
	key, err := newKey()
	if err != nil {
		return nil, fmt.Errorf("create the site's CA: %w", err)
	}
	template := caTemplate(pkix.Name{CommonName: "Bumpless site " + site}, time.Now())
	template.MaxPathLenZero = true // an offline CA has no successor
	der, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		return nil, fmt.Errorf("create the site's CA: %w", err)
	}
	if err := save(dir, "ca", der, key); err != nil {
		return nil, fmt.Errorf("create the site's CA: %w", err)
	}
	return Open(dir)
}

// Open loads the CA in dir. It fails if other users can read the CA's key.
func Open(dir string) (*Authority, error) {
	certPEM, err := os.ReadFile(filepath.Join(dir, "ca.crt"))
	if errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("open the site's CA: %w: run `bumpless pki init %s NAME` first", err, dir)
	}
	if err != nil {
		return nil, fmt.Errorf("open the site's CA: %w", err)
	}
	if err := Private(filepath.Join(dir, "ca.key")); err != nil {
		return nil, fmt.Errorf("open the site's CA: %w", err)
	}
	keyPEM, err := os.ReadFile(filepath.Join(dir, "ca.key"))
	if err != nil {
		return nil, fmt.Errorf("open the site's CA: %w", err)
	}
	certBlock, _ := pem.Decode(certPEM)
	keyBlock, _ := pem.Decode(keyPEM)
	if certBlock == nil || keyBlock == nil {
		return nil, fmt.Errorf("open the site's CA: %s/ca.crt or ca.key is not PEM", dir)
	}
	a := &Authority{dir: dir, Now: time.Now}
	if a.cert, err = x509.ParseCertificate(certBlock.Bytes); err != nil {
		return nil, fmt.Errorf("open the site's CA: %w", err)
	}
	if a.key, err = x509.ParseECPrivateKey(keyBlock.Bytes); err != nil {
		return nil, fmt.Errorf("open the site's CA: %w", err)
	}
	if !a.cert.IsCA {
		return nil, fmt.Errorf("open the site's CA: %s/ca.crt is not a CA certificate", dir)
	}
	if !a.key.PublicKey.Equal(a.cert.PublicKey) {
		return nil, fmt.Errorf("open the site's CA: %s/ca.key does not belong to ca.crt", dir)
	}
	return a, nil
}

// Private returns an error if the key file at path is accessible to its group or to other users.
func Private(path string) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	if mode := info.Mode().Perm(); mode&0o077 != 0 {
		return fmt.Errorf("%s can be read by others (mode %04o): if you are sure that it was not copied, "+
			"`chmod 600` it; otherwise create a new CA", path, mode)
	}
	return nil
}

// validName matches names that are valid both as a file name and as a common name, which has at most 64 characters
// (RFC 5280, ub-common-name).
var validName = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9._-]{0,63}$`)

// Issue issues a certificate and its key for any role, and returns the certificate's path. A log receiver needs
// addresses, a host may have them, and no other role has any.
func (a *Authority) Issue(name, role string, addresses []net.IP) (path string, err error) {
	switch {
	case role == HostRole:
		err = a.Host(name, addresses...)
	case (role == LogReceiverRole) != (len(addresses) > 0):
		err = fmt.Errorf("issue the certificate of %s: the role LOG needs IP addresses; users and relays have none", name)
	case role == LogReceiverRole:
		err = a.LogReceiver(name, addresses...)
	case role == relayRole:
		name, err = relayFile(name), a.Relay(name)
	default:
		err = a.Operator(name, role)
	}
	return filepath.Join(a.dir, name+".crt"), err
}

// Host issues a host's certificate and key, valid for both TLS client and server authentication.
func (a *Authority) Host(name string, addresses ...net.IP) error {
	if err := config.HostName(name); err != nil {
		return fmt.Errorf("issue a host's certificate: invalid host name: %w", err)
	}
	return a.issue(name, HostRole, []string{name}, addresses)
}

// LogReceiver issues the certificate and key of a syslog server with the given addresses, for TLS server
// authentication only.
func (a *Authority) LogReceiver(name string, addresses ...net.IP) error {
	return a.issue(name, LogReceiverRole, nil, addresses)
}

// RequireRole returns a function for tls.Config.VerifyConnection that refuses a peer with another role.
func RequireRole(role string) func(tls.ConnectionState) error {
	return func(s tls.ConnectionState) error {
		if len(s.PeerCertificates) == 0 {
			return errors.New("the peer presented no certificate")
		}
		if subject := s.PeerCertificates[0].Subject; !slices.Equal(subject.OrganizationalUnit, []string{role}) {
			return fmt.Errorf("the certificate of %s has the role %v; want %s", subject.CommonName,
				subject.OrganizationalUnit, role)
		}
		return nil
	}
}

// Relay issues a certificate and key for the relay with the given DNS name or IP address. The relay role has no
// access to a site's API.
func (a *Authority) Relay(address string) error {
	if ip := net.ParseIP(address); ip != nil {
		return a.issue(relayFile(address), relayRole, nil, []net.IP{ip})
	}
	return a.issue(address, relayRole, []string{address}, nil)
}

// relayFile returns the base name of a relay's certificate and key files.
func relayFile(address string) string { return strings.ReplaceAll(address, ":", ".") }

// Operator issues a user's certificate and key. role must be one of Roles.
func (a *Authority) Operator(name, role string) error {
	if !slices.Contains(Roles, role) {
		return fmt.Errorf("issue the certificate of %s: no role %q; the roles are %v", name, role, Roles)
	}
	return a.issue(name, role, nil, nil)
}

func (a *Authority) issue(name, role string, names []string, addresses []net.IP) error {
	if !validName.MatchString(name) || strings.EqualFold(name, "ca") {
		return fmt.Errorf("issue a certificate: %q cannot be a name: use 1 to 64 letters, digits, dots, "+
			"underscores or dashes, starting with a letter or digit; ca is reserved", name)
	}
	key, err := newKey()
	if err != nil {
		return fmt.Errorf("issue the certificate of %s: %w", name, err)
	}
	der, err := a.certify(name, role, names, addresses, &key.PublicKey)
	if err != nil {
		return fmt.Errorf("issue the certificate of %s: %w", name, err)
	}
	if err := save(a.dir, name, der, key); err != nil {
		return fmt.Errorf("issue the certificate of %s: %w", name, err)
	}
	return nil
}

// certify signs a certificate for the public key and returns it in DER encoding.
func (a *Authority) certify(
	name, role string, names []string, addresses []net.IP, key *ecdsa.PublicKey,
) ([]byte, error) {
	now := a.Now()
	subject := pkix.Name{CommonName: name, OrganizationalUnit: []string{role}}
	template := leafTemplate(subject, now, now.AddDate(leafYears, 0, 0))
	template.DNSNames, template.IPAddresses = names, addresses
	return x509.CreateCertificate(rand.Reader, template, a.cert, key, a.key)
}

func serial() *big.Int {
	n, err := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 127))
	if err != nil {
		panic(err) // crypto/rand does not fail on Linux
	}
	return n
}

// save writes a certificate and its key, either both or neither. It never overwrites an existing file.
func save(dir, name string, der []byte, key *ecdsa.PrivateKey) error {
	keyDER, err := x509.MarshalECPrivateKey(key)
	if err != nil {
		return err
	}
	keyPath := filepath.Join(dir, name+".key")
	if err := create(keyPath, "EC PRIVATE KEY", keyDER, 0o600); err != nil {
		return err
	}
	if err := create(filepath.Join(dir, name+".crt"), "CERTIFICATE", der, 0o644); err != nil {
		return errors.Join(err, os.Remove(keyPath))
	}
	return nil
}

// create writes a new PEM file atomically, because an appliance may lose power right after its installation.
func create(path, kind string, der []byte, mode os.FileMode) error {
	if _, err := os.Lstat(path); err == nil {
		return fmt.Errorf("%s exists and is not replaced: remove it first if you want a new one", path)
	}
	return atomicfile.Write(path, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), mode)
}
