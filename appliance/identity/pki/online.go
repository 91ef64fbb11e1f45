package pki

import (
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"bumpless/appliance/config"
	"bumpless/appliance/host/atomicfile"
	"bumpless/migrate/link"
)

// The lifetimes of the certificates that an online CA issues.
const (
	hostLifetime   = 2 * 365 * 24 * time.Hour
	clientLifetime = leafYears * 365 * 24 * time.Hour
	loginLifetime  = 30 * 24 * time.Hour
)

// maxSuccessions is the number of rotations that a laptop may miss and still recognise the site.
const maxSuccessions = 4

// The organisation in a host's certificate states whether the host may have the CA's key. The Raft log cannot decide
// that, because a witness can become the leader and write any entry.
const serverLabel, witnessLabel = "server", "witness"

// ErrNoKey means that this host cannot issue certificates.
var ErrNoKey = errors.New("this host does not have the key of the site's CA: it is a witness, " +
	"it is a server that has only just joined, or the site has an offline CA")

// Online is the CA of a site whose servers have its key. Its methods read the files in Dir on every call.
type Online struct {
	// Dir is the pki_dir of the host with the name Host.
	Dir, Host string
	// Now returns the time from which certificates are valid. It may be nil.
	Now func() time.Time
}

func (o Online) keyFile() string { return filepath.Join(o.Dir, o.Host+".ca-key") }

func (o Online) now() time.Time {
	if o.Now == nil {
		return time.Now()
	}
	return o.Now()
}

// Create makes the CA of a new site, and the certificate of its first server. It can be repeated, and then keeps the
// CA. It fails if Dir has a CA whose key this host lacks.
func (o Online) Create(site string) error {
	if err := errors.Join(config.SiteName(site), config.HostName(o.Host), os.MkdirAll(o.Dir, 0o700)); err != nil {
		return fmt.Errorf("create the site's CA: %w", err)
	}
	if _, err := LoadTrust(o.Dir); errors.Is(err, fs.ErrNotExist) {
		key, err := ensureKey(o.keyFile())
		if err != nil {
			return fmt.Errorf("create the site's CA: %w", err)
		}
		template := caTemplate(pkix.Name{CommonName: "Bumpless site " + site}, o.now())
		cert, err := sign(template, template, &key.PublicKey, key)
		if err == nil {
			err = Trust{[]ca{{cert: cert}}}.Save(o.Dir)
		}
		if err != nil {
			return fmt.Errorf("create the site's CA: %w", err)
		}
	}
	s, err := o.signer()
	if err != nil {
		return fmt.Errorf("create the site's CA: %s has the CA of another site; move the folder away: %w", o.Dir, err)
	}
	if own, err := o.Certificate(); err == nil && s.trust.IssuerOf(own) != nil {
		return nil
	}
	request, err := Request(o.Dir, o.Host)
	if err != nil {
		return err
	}
	cert, err := o.IssueHost([]byte(request), o.Host, true)
	if err != nil {
		return err
	}
	return Install(o.Dir, o.Host, cert, s.trust.PEM())
}

// Forget deletes what an earlier site has left of this host in Dir, before the machine joins a site. Otherwise the new
// certificate would be for a key that may be stolen, and a witness could keep the key of the CA. A key without a
// certificate stays, because a join that was interrupted may have sent it.
func (o Online) Forget() error {
	base := filepath.Join(o.Dir, o.Host)
	files := []string{o.keyFile(), o.loginsFile()}
	if _, err := os.Stat(base + ".crt"); err == nil {
		files = append(files, base+".key", base+".crt") // the certificate goes last, so that Forget can be repeated
	}
	for _, path := range files {
		if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("delete the keys of an earlier site: %w", err)
		}
	}
	return nil
}

// Certificate returns this host's own certificate.
func (o Online) Certificate() (*x509.Certificate, error) {
	return Load(filepath.Join(o.Dir, o.Host+".crt"))
}

// signer is the newest active CA whose key this host has.
type signer struct {
	trust Trust
	cert  *x509.Certificate
	key   *ecdsa.PrivateKey
}

func (o Online) signer() (signer, error) {
	t, err := LoadTrust(o.Dir)
	if err != nil {
		return signer{}, err
	}
	keys, err := readKeys(o.keyFile())
	if err != nil {
		return signer{}, fmt.Errorf("read the key of the site's CA: %w", err)
	}
	for _, c := range t.Active() {
		if key := keyOf(c, keys); key != nil {
			return signer{t, c, key}, nil
		}
	}
	return signer{}, ErrNoKey
}

// Issuer returns the CA with which this host signs, or ErrNoKey.
func (o Online) Issuer() (*x509.Certificate, error) {
	s, err := o.signer()
	return s.cert, err
}

// Sign returns the CA's signature of a message. purpose is a noun that no other kind of message uses.
func (o Online) Sign(purpose string, message []byte) ([]byte, error) {
	s, err := o.signer()
	if err != nil {
		return nil, err
	}
	return s.sign(purpose, message)
}

func (s signer) sign(purpose string, message []byte) ([]byte, error) {
	return ecdsa.SignASN1(rand.Reader, s.key, digest(purpose, message))
}

// issue returns a certificate in PEM, followed by the successions that lead to its CA. It takes only the public key
// from the request.
func (o Online) issue(request []byte, subject pkix.Name, lifetime time.Duration) ([]byte, error) {
	_, key, err := parseRequest(request)
	if err != nil {
		return nil, err
	}
	s, err := o.signer()
	if err != nil {
		return nil, err
	}
	// A clock that is years behind, as after the loss of its battery, would make the certificate expire at once.
	if o.now().Before(s.cert.NotBefore) && subject.OrganizationalUnit[0] == HostRole {
		lifetime += s.cert.NotBefore.Sub(o.now())
	}
	template := leafTemplate(subject, o.now(), o.now().Add(lifetime))
	if subject.OrganizationalUnit[0] == HostRole {
		template.DNSNames = []string{subject.CommonName}
	}
	cert, err := sign(template, s.cert, key, s.key)
	if err != nil {
		return nil, fmt.Errorf("issue the certificate of %s: %w", subject.CommonName, err)
	}
	if IsLogin(cert) {
		_ = o.rememberLogin(cert) // a full disk must not prevent a login; the user then logs in again after a rotation
	}
	text := encode(pemCertificate, cert.Raw)
	for _, c := range s.trust.cas {
		if age := generation(s.cert) - generation(c.cert); c.succession != nil && age >= 0 && age < maxSuccessions {
			text = append(text, encode(pemCertificate, c.succession.Raw)...)
		}
	}
	return text, nil
}

// IssueHost returns the first certificate of a machine, for the key in a request from Request. With the certificate of
// a server, the machine can fetch the CA's key.
func (o Online) IssueHost(request []byte, name string, server bool) ([]byte, error) {
	if err := config.HostName(name); err != nil {
		return nil, fmt.Errorf("issue a host's certificate: invalid host name: %w", err)
	}
	subject := pkix.Name{CommonName: name, OrganizationalUnit: []string{HostRole}, Organization: []string{witnessLabel}}
	if server {
		subject.Organization = []string{serverLabel}
	}
	return o.issue(request, subject, hostLifetime)
}

// IsServer reports whether an online CA has issued a certificate to a server.
func IsServer(c *x509.Certificate) bool {
	return RoleOf(c) == HostRole && slices.Equal(c.Subject.Organization, []string{serverLabel})
}

// Renews reports whether a host's certificate is from an online CA, and so is renewed automatically.
func Renews(c *x509.Certificate) bool {
	return IsServer(c) || RoleOf(c) == HostRole && slices.Equal(c.Subject.Organization, []string{witnessLabel})
}

// IssueLogin returns the certificate of a user who has proved the account's password. The certificate counts only as
// long as the account is unchanged; see CheckLogin.
func (o Online) IssueLogin(request []byte, account config.User) ([]byte, error) {
	t, err := LoadTrust(o.Dir)
	if err != nil {
		return nil, err
	}
	if !t.Signed(account) {
		return nil, fmt.Errorf("no server has signed the account %[1]s, so it gets no certificate: "+
			"check its role, and run `bumpless user passwd %[1]s` as ENGINEER or on a server", account.Name)
	}
	return o.issue(request, pkix.Name{
		CommonName: account.Name, OrganizationalUnit: []string{account.Role}, Organization: []string{AccountHash(account)},
	}, loginLifetime)
}

// IssueClient returns the certificate of a program, such as Prometheus. It needs no account, and is not renewed.
func (o Online) IssueClient(request []byte, name, role string) ([]byte, error) {
	if err := config.HostName(name); err != nil { // user names follow the rules for host names
		return nil, fmt.Errorf("invalid name: %w", err)
	}
	if !slices.Contains(Roles, role) {
		return nil, fmt.Errorf("%.60q is not a role; want one of %v", role, Roles)
	}
	return o.issue(request, pkix.Name{CommonName: name, OrganizationalUnit: []string{role}}, clientLifetime)
}

// Renew returns the successor of a host's or a login's certificate, for the key in request. The caller must have
// proved the key of old. The successor has the same name and the same rights, and is revoked together with old.
func (o Online) Renew(request []byte, old *x509.Certificate) ([]byte, error) {
	t, err := LoadTrust(o.Dir)
	if err != nil {
		return nil, err
	}
	lifetime := hostLifetime
	switch {
	case t.IssuerOf(old) == nil && !(IsLogin(old) && o.hasIssued(old)):
		return nil, fmt.Errorf("the certificate of %s is not from a trusted CA", old.Subject.CommonName)
	case IsLogin(old):
		lifetime = loginLifetime
	case !Renews(old):
		return nil, fmt.Errorf("the certificate of %s was issued by hand, and cannot be renewed", old.Subject.CommonName)
	}
	return o.issue(request, pkix.Name{
		CommonName: old.Subject.CommonName, OrganizationalUnit: old.Subject.OrganizationalUnit,
		Organization: old.Subject.Organization, SerialNumber: link.NextRenewal(old),
	}, lifetime)
}

func accountBytes(u config.User) []byte {
	return fmt.Appendf(nil, "%q %q %q", u.Name, u.Role, u.Password)
}

// SignAccount returns the account with the CA's signature. Without it, a witness that is the Raft leader could write
// an account into the configuration, and log in with it.
func (o Online) SignAccount(u config.User) (config.User, error) {
	signature, err := o.Sign(purposeAccount, accountBytes(u))
	u.Signature = base64.RawStdEncoding.EncodeToString(signature)
	return u, err
}

// Signed reports whether one of the site's present or former CAs has signed an account.
func (t Trust) Signed(u config.User) bool {
	signature, err := base64.RawStdEncoding.DecodeString(u.Signature)
	return err == nil && slices.ContainsFunc(t.All(), func(c *x509.Certificate) bool {
		return verify(c, purposeAccount, accountBytes(u), signature)
	})
}

const loginPrefix = "login "

// AccountHash identifies an account with its role and its password. It reveals nothing, because the salt is secret.
func AccountHash(u config.User) string {
	sum := sha256.Sum256(accountBytes(u))
	return loginPrefix + hex.EncodeToString(sum[:16])
}

// IsLogin reports whether a certificate is from IssueLogin.
func IsLogin(c *x509.Certificate) bool {
	o := c.Subject.Organization
	return slices.Contains(Roles, RoleOf(c)) && len(o) == 1 && strings.HasPrefix(o[0], loginPrefix)
}

// CheckLogin returns an error if a certificate is from IssueLogin, and its account has since been removed or changed.
func CheckLogin(c *x509.Certificate, site config.Site) error {
	if !IsLogin(c) {
		return nil
	}
	if account, known := site.User(c.Subject.CommonName); !known || AccountHash(account) != c.Subject.Organization[0] {
		return fmt.Errorf("the account %s was removed, or its password or role has changed: "+
			"run `bumpless user login` again",
			c.Subject.CommonName)
	}
	return nil
}

// ExportKeys returns the CA's keys for the host that has proved the key of the certificate to. It refuses any host
// that has not joined as a server.
func (o Online) ExportKeys(to *x509.Certificate) ([]byte, error) {
	s, err := o.signer()
	if err != nil {
		return nil, err
	}
	if !IsServer(to) || s.trust.IssuerOf(to) == nil {
		return nil, fmt.Errorf("%s has not joined as a server, so it does not get the CA's key", to.Subject.CommonName)
	}
	return os.ReadFile(o.keyFile())
}

// ImportKeys adds keys from ExportKeys to this host's keys. It keeps only the keys of active CAs, so that with no new
// keys it deletes the keys of retired CAs.
func (o Online) ImportKeys(text []byte) error {
	t, err := LoadTrust(o.Dir)
	if err != nil {
		return err
	}
	own, err := readKeys(o.keyFile())
	offered, parseErr := parseKeys(text)
	if err = errors.Join(err, parseErr); err != nil {
		return fmt.Errorf("store the key of the site's CA: %w", err)
	}
	var kept []*ecdsa.PrivateKey
	for _, c := range t.Active() {
		if key := keyOf(c, slices.Concat(own, offered)); key != nil {
			kept = append(kept, key)
		}
	}
	if slices.Equal(kept, own) {
		return nil
	}
	return writeKeys(o.keyFile(), kept...)
}

func writeKeys(path string, keys ...*ecdsa.PrivateKey) error {
	var text []byte
	for _, key := range keys {
		block, err := encodeKey(key)
		if err != nil {
			return err
		}
		text = append(text, block...)
	}
	return atomicfile.Write(path, text, 0o600)
}
