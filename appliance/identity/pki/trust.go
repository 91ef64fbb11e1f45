package pki

import (
	"bytes"
	"cmp"
	"crypto/ecdsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"bumpless/appliance/host/atomicfile"
	"bumpless/migrate/link"
)

// TrustFile is the name of the file in pki_dir that holds a Trust.
const TrustFile = "ca.crt"

// PEM types in TrustFile. Other programs read only the first type, so they do not trust a retired CA.
const (
	pemCertificate = "CERTIFICATE"
	pemRetired     = link.RetiredCA
	pemSuccession  = "CA SUCCESSION"
	pemRetirement  = "CA RETIREMENT"
)

const (
	// maxCAs is the number of CAs that a site can have in its life.
	maxCAs        = 64
	maxTrustBytes = 256 << 10
)

// Trust lists the CAs of a site, newest first. It is never modified in place.
//
// Each change carries its own proof: a trusted CA signs its successor, and a successor signs the retirement of an older
// CA. So a Trust can be passed on by any host, and neither a witness nor the Raft leader can add a CA.
type Trust struct{ cas []ca }

type ca struct {
	cert *x509.Certificate
	// succession is a certificate for the same name and key that an older CA has signed. It is nil for the first CA.
	succession *x509.Certificate
	// retirement is a newer CA's signature of cert. A retired CA only verifies old records, backups and accounts.
	retirement []byte
}

func (c ca) retired() bool { return c.retirement != nil }

// generation returns the number of rotations that have led to a CA.
func generation(c *x509.Certificate) int {
	n, _ := strconv.Atoi(c.Subject.SerialNumber) // the first CA has no number
	return n
}

func (t Trust) nextGeneration() int { return generation(t.Newest()) + 1 }

// compareAge sorts CAs from old to new. The bytes decide between two CAs that two servers have made at the same time.
func compareAge(a, b *x509.Certificate) int {
	return cmp.Or(cmp.Compare(generation(a), generation(b)), bytes.Compare(a.RawTBSCertificate, b.RawTBSCertificate))
}

// SameCA reports whether two certificates describe the same CA. It ignores their signatures, because anybody can turn
// an ECDSA signature into a second valid signature.
func SameCA(a, b *x509.Certificate) bool { return a != nil && b != nil && compareAge(a, b) == 0 }

// LoadTrust reads the TrustFile in dir.
func LoadTrust(dir string) (Trust, error) {
	text, err := os.ReadFile(filepath.Join(dir, TrustFile))
	if err != nil {
		return Trust{}, fmt.Errorf("read the site's CA: %w", err)
	}
	return ParseTrust(text)
}

// ParseTrust parses the content of a TrustFile. It verifies no signature; see Merge.
func ParseTrust(text []byte) (t Trust, err error) {
	if len(text) > maxTrustBytes {
		return t, fmt.Errorf("read the site's CA: %d bytes, at most %d are allowed", len(text), maxTrustBytes)
	}
	for block, rest := pem.Decode(text); block != nil && err == nil; block, rest = pem.Decode(rest) {
		last := len(t.cas) - 1
		switch {
		case block.Type == pemCertificate || block.Type == pemRetired:
			var c ca
			if c.cert, err = x509.ParseCertificate(block.Bytes); err == nil && !c.cert.IsCA {
				err = errors.New("this is not a CA certificate")
			}
			if block.Type == pemRetired {
				c.retirement = []byte{}
			}
			t.cas = append(t.cas, c)
		case block.Type == pemSuccession && last >= 0:
			t.cas[last].succession, err = x509.ParseCertificate(block.Bytes)
		case block.Type == pemRetirement && last >= 0 && t.cas[last].retired():
			t.cas[last].retirement = append([]byte{}, block.Bytes...)
		}
	}
	if err == nil && (len(t.Active()) == 0 || len(t.cas) > maxCAs) {
		err = fmt.Errorf("want 1 to %d certificates that begin with -----BEGIN CERTIFICATE-----", maxCAs)
	}
	if err != nil {
		return Trust{}, fmt.Errorf("read the site's CA: %w", err)
	}
	return t, nil
}

// PEM returns the content of a TrustFile.
func (t Trust) PEM() (text []byte) {
	for _, c := range t.cas {
		if c.retired() {
			text = slices.Concat(text, encode(pemRetired, c.cert.Raw), encode(pemRetirement, c.retirement))
		} else {
			text = append(text, encode(pemCertificate, c.cert.Raw)...)
		}
		if c.succession != nil {
			text = append(text, encode(pemSuccession, c.succession.Raw)...)
		}
	}
	return text
}

func encode(kind string, der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})
}

// Save replaces the TrustFile in dir.
func (t Trust) Save(dir string) error {
	if len(t.cas) > maxCAs {
		return fmt.Errorf("a site can have at most %d CAs in its life", maxCAs)
	}
	return atomicfile.Write(filepath.Join(dir, TrustFile), t.PEM(), 0o644)
}

// Active returns the CAs whose certificates give access, newest first. There are several during a rotation.
func (t Trust) Active() (list []*x509.Certificate) {
	for _, c := range t.cas {
		if !c.retired() {
			list = append(list, c.cert)
		}
	}
	return list
}

// All returns the active and the retired CAs.
func (t Trust) All() (list []*x509.Certificate) {
	for _, c := range t.cas {
		list = append(list, c.cert)
	}
	return list
}

// Newest returns the newest active CA.
func (t Trust) Newest() *x509.Certificate { return t.Active()[0] }

// Fingerprint returns the SHA-256 hash of a certificate, as users compare it.
func Fingerprint(c *x509.Certificate) string {
	sum := sha256.Sum256(c.Raw)
	return "SHA256:" + hex.EncodeToString(sum[:])
}

// IssuerOf returns the active CA that has signed a certificate, or nil.
func (t Trust) IssuerOf(c *x509.Certificate) *x509.Certificate {
	for _, issuer := range t.Active() {
		if c.CheckSignatureFrom(issuer) == nil {
			return issuer
		}
	}
	return nil
}

// FromRetiredCA reports whether a verified certificate names a retired CA as its issuer.
func (t Trust) FromRetiredCA(c *x509.Certificate) bool {
	return slices.ContainsFunc(t.cas, func(issuer ca) bool {
		return issuer.retired() && len(c.AuthorityKeyId) > 0 && bytes.Equal(c.AuthorityKeyId, issuer.cert.SubjectKeyId)
	})
}

// Pinned returns a Trust with only the CA of t that has the fingerprint, and whether there is such a CA. Merge adds its
// successors.
func (t Trust) Pinned(fingerprint string) (Trust, bool) {
	digits := func(s string) string {
		return strings.ReplaceAll(strings.TrimPrefix(strings.ToLower(s), "sha256:"), ":", "")
	}
	for _, c := range t.All() {
		if digits(Fingerprint(c)) == digits(fingerprint) {
			return Trust{[]ca{{cert: c}}}, true
		}
	}
	return Trust{}, false
}

// Equal reports whether t and other have the same content.
func (t Trust) Equal(other Trust) bool { return bytes.Equal(t.PEM(), other.PEM()) }

// Merge returns t with those changes of offered that t's active CAs prove. offered may come from anyone.
func (t Trust) Merge(offered Trust) Trust {
	t.cas = slices.Clone(t.cas)
	find := func(c ca) int { return slices.IndexFunc(t.cas, func(own ca) bool { return SameCA(own.cert, c.cert) }) }
	for _, c := range slices.Backward(offered.cas) {
		if find(c) < 0 && t.provesSuccession(c) {
			t.cas = append(t.cas, ca{cert: c.cert, succession: c.succession})
			slices.SortStableFunc(t.cas, func(a, b ca) int { return compareAge(b.cert, a.cert) })
		}
	}
	signers := t.Active()
	for _, c := range offered.cas {
		i := find(c)
		if !c.retired() || i >= 0 && t.cas[i].retired() || !slices.ContainsFunc(signers, func(by *x509.Certificate) bool {
			return (i < 0 || compareAge(by, c.cert) > 0) && verify(by, purposeRetire, c.cert.RawTBSCertificate, c.retirement)
		}) {
			continue
		}
		if i < 0 { // the CA of a restored site's predecessor; see Online.Adopt
			t.cas = append(t.cas, ca{cert: c.cert, retirement: c.retirement})
		} else {
			t.cas[i].retirement = c.retirement
		}
	}
	return t
}

func (t Trust) provesSuccession(c ca) bool {
	s := c.succession
	if s == nil || !s.IsCA || !bytes.Equal(s.RawSubject, c.cert.RawSubject) ||
		!bytes.Equal(s.RawSubjectPublicKeyInfo, c.cert.RawSubjectPublicKeyInfo) {
		return false
	}
	issuer := t.IssuerOf(s)
	// Without the upper bound, the thief of a key could add a CA with the highest number, which no CA could retire.
	n := generation(c.cert)
	return issuer != nil && n > generation(issuer) && n <= t.nextGeneration() && c.cert.CheckSignatureFrom(s) == nil
}

// Purposes of the CA's signatures in this package.
const (
	purposeRetire  = "retire"
	purposeAccount = "account"
)

// digest returns what a CA signs for a message. The prefix keeps it apart from certificates and from other purposes.
func digest(purpose string, message []byte) []byte {
	sum := sha256.Sum256(slices.Concat([]byte("bumpless 1\x00"+purpose+"\x00"), message))
	return sum[:]
}

func verify(by *x509.Certificate, purpose string, message, signature []byte) bool {
	key, ok := by.PublicKey.(*ecdsa.PublicKey)
	return ok && ecdsa.VerifyASN1(key, digest(purpose, message), signature)
}

// Verify returns an error unless an active CA has signed the message for that purpose. See Online.Sign.
func (t Trust) Verify(purpose string, message, signature []byte) error {
	if !slices.ContainsFunc(t.Active(), func(c *x509.Certificate) bool { return verify(c, purpose, message, signature) }) {
		return fmt.Errorf("the %s is not signed by the site's CA", purpose)
	}
	return nil
}

// Install stores the certificate of a host whose key is in dir, and the site's CAs. It changes nothing unless one of
// these CAs has issued the certificate for that host and key.
func Install(dir, host string, certificate, cas []byte) error {
	t, err := ParseTrust(cas)
	if err != nil {
		return err
	}
	base := filepath.Join(dir, host)
	keys, err := os.ReadFile(base + ".key")
	if err != nil {
		return fmt.Errorf("install the certificate of %s: %w", host, err)
	}
	pair, err := link.ParsePair(certificate, keys)
	if err != nil {
		return fmt.Errorf("install the certificate of %s: %w", host, err)
	}
	if name := pair.Leaf.Subject.CommonName; name != host || RoleOf(pair.Leaf) != HostRole || t.IssuerOf(pair.Leaf) == nil {
		return fmt.Errorf("install the certificate of %s: it names %.64q with the role %.16q; "+
			"want a host's certificate from the site's CA", host, name, RoleOf(pair.Leaf))
	}
	key, err := encodeKey(pair.PrivateKey)
	if old, _ := LoadTrust(dir); err == nil && !t.Equal(old) { // a missing or damaged file is replaced
		err = t.Save(dir)
	}
	// The key file has the old and the new key until the certificate is replaced, so a power cut leaves a valid pair.
	if err == nil {
		err = atomicfile.Write(base+".crt", certificate, 0o644)
	}
	if err == nil {
		err = atomicfile.Write(base+".key", key, 0o600)
	}
	if err != nil {
		return fmt.Errorf("install the certificate of %s: %w", host, err)
	}
	return nil
}

// RoleOf returns the role in a certificate, or "" unless it has exactly one.
func RoleOf(c *x509.Certificate) string {
	if roles := c.Subject.OrganizationalUnit; len(roles) == 1 {
		return roles[0]
	}
	return ""
}
