package pki

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"bumpless/appliance/host/atomicfile"
)

// Rotate creates a successor of the CA, and trusts both. It does nothing while this host can complete an earlier
// rotation. If this host lacks the key of the newest CA, the successor supersedes that CA too.
func (o Online) Rotate() error {
	s, err := o.signer()
	if err != nil || len(s.trust.Active()) > 1 && SameCA(s.cert, s.trust.Newest()) {
		return err
	}
	key, err := newKey()
	if err != nil {
		return err
	}
	subject := pkix.Name{CommonName: s.cert.Subject.CommonName, SerialNumber: strconv.Itoa(s.trust.nextGeneration())}
	template := caTemplate(subject, o.now())
	next, err1 := sign(template, template, &key.PublicKey, key)
	succession, err2 := sign(caTemplate(subject, o.now()), s.cert, &key.PublicKey, s.key)
	if err = errors.Join(err1, err2); err == nil {
		err = writeKeys(o.keyFile(), key, s.key) // first, so that no CA is trusted whose key is lost
	}
	if err == nil {
		err = s.trust.Merge(Trust{[]ca{{cert: next, succession: succession}}}).Save(o.Dir)
	}
	if err != nil {
		return fmt.Errorf("create a new CA: %w", err)
	}
	return nil
}

// Retire ends a rotation: it retires every CA that is older than the CA with which this host signs.
func (o Online) Retire() error {
	s, err := o.signer()
	if err != nil {
		return err
	}
	return o.retire(s, s.trust.Active())
}

// Adopt adds the CAs of a former site as retired CAs. They then verify that site's records, backups and accounts, and
// give no access.
func (o Online) Adopt(former Trust) error {
	s, err := o.signer()
	if err != nil {
		return err
	}
	return o.retire(s, slices.DeleteFunc(former.All(), func(c *x509.Certificate) bool {
		return slices.ContainsFunc(s.trust.All(), func(own *x509.Certificate) bool { return SameCA(own, c) })
	}))
}

// retire offers the retirement of the given CAs. Merge takes it only for CAs that are unknown or older than s.
func (o Online) retire(s signer, list []*x509.Certificate) error {
	var offered Trust
	for _, c := range list {
		signature, err := s.sign(purposeRetire, c.RawTBSCertificate)
		if err != nil {
			return fmt.Errorf("retire a CA: %w", err)
		}
		offered.cas = append(offered.cas, ca{cert: c, retirement: signature})
	}
	return s.trust.Merge(offered).Save(o.Dir)
}

// maxRemembered is the number of login certificates that a server remembers. A laptop renews once a day.
const maxRemembered = 2048

func (o Online) loginsFile() string { return filepath.Join(o.Dir, o.Host+".logins") }

// rememberLogin records that this server has issued a login certificate. After a rotation, the signature of the retired
// CA proves nothing, because its key may be stolen. This record still lets the laptop renew without a password.
func (o Online) rememberLogin(c *x509.Certificate) error {
	text, err := os.ReadFile(o.loginsFile())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	lines := append(strings.Fields(string(text)), Fingerprint(c))
	lines = lines[max(0, len(lines)-maxRemembered):]
	return atomicfile.Write(o.loginsFile(), []byte(strings.Join(lines, "\n")+"\n"), 0o600)
}

func (o Online) hasIssued(c *x509.Certificate) bool {
	text, err := os.ReadFile(o.loginsFile())
	return err == nil && slices.Contains(strings.Fields(string(text)), Fingerprint(c))
}
