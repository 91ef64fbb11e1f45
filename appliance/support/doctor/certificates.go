package doctor

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/identity/pki"
)

var validityAlarms = map[pki.Validity]api.AlarmKind{
	pki.ExpiresSoon: api.AlarmCertificateExpires,
	pki.Expired:     api.AlarmCertificateExpired,
	pki.NotYetValid: api.AlarmClockOutside,
}

func (m *machine) checkCertificates(context.Context) (found []Finding) {
	files := m.certificates()
	// A key that does not match raises no alarm here, because the daemon may be renewing the pair at this moment.
	var unreadable api.AlarmKind
	for _, file := range []string{files.Cert, files.CA} {
		if state, text := pki.CheckValidity(time.Now(), file); state == pki.Unreadable {
			unreadable = api.AlarmCertificateUnreadable
		} else if state != pki.Valid {
			found = append(found, Finding{
				Severity: Warning,
				Summary:  text,
				Impact:   "users' clients reject a certificate outside its validity period; the hosts' daemons still accept it",
				Remedy: "check the date (see the check `clock`), then run `bumpless pki renew " + m.self.Name +
					"`, or install a certificate from the offline CA",
				raises: validityAlarms[state], component: filepath.Base(file),
			})
		}
	}
	if _, err := files.Load(); err != nil {
		return append(found, Finding{
			raises:   unreadable,
			Severity: Critical,
			Summary:  err.Error(),
			Impact:   "the daemon does not start",
			Remedy: remedy(
				fmt.Sprintf("create the certificate on the machine that has ca.key "+
					"(`bumpless pki issue %s HOST --ca-dir DIR`), "+
					"and copy ca.crt, %[1]s.crt and %[1]s.key to %s", m.self.Name, m.site.PKIDir),
				"run `factory-reset yes` at this host's console, and join with a token from "+
					"`bumpless host token --replace`"),
		})
	}
	own, err := pki.Load(files.Cert)
	cas, err2 := pki.LoadTrust(m.site.PKIDir)
	if err := errors.Join(err, err2); err != nil {
		return append(found, notChecked("the certificate", err, ""))
	}
	found = append(found, evaluateCertificate(m.self.Name, own, cmp.Or(cas.IssuerOf(own), cas.Newest()))...)
	if err := pki.Private(files.Key); err != nil {
		found = append(found, Finding{
			Severity: Warning,
			Summary:  err.Error(),
			Impact:   "anyone who can read the key can act as this host",
			Remedy: remedy(
				"`chmod 600 "+files.Key+"`",
				"open a shell with `rescue` at this host's console, and set the file's mode to 600"),
		})
	}
	if _, err := os.Stat(filepath.Join(m.site.PKIDir, "ca.key")); err == nil {
		found = append(found, Finding{
			Severity: Warning,
			Summary:  "the private key of the site's CA is on this host",
			Impact:   "anyone who obtains it can create certificates for any role",
			Remedy: remedy(
				"keep it in a safe, and remove it here: `shred -u "+filepath.Join(m.site.PKIDir, "ca.key")+
					"`",
				"keep it in a safe, open a shell with `rescue` at this host's console, and delete the file"),
		})
	}
	return found
}

// evaluateCertificate verifies the host's certificate. It ignores the validity period, as the hosts do among
// themselves.
func evaluateCertificate(host string, own, ca *x509.Certificate) []Finding {
	roots := x509.NewCertPool()
	roots.AddCert(ca)
	_, err := own.Verify(x509.VerifyOptions{
		DNSName:     host,
		Roots:       roots,
		CurrentTime: own.NotBefore.Add(time.Minute),
		KeyUsages:   []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	})
	if err == nil &&
		(own.Subject.CommonName != host || !slices.Equal(own.Subject.OrganizationalUnit, []string{pki.HostRole})) {
		err = fmt.Errorf("it is for %s with the role %v", own.Subject.CommonName, own.Subject.OrganizationalUnit)
	}
	if err != nil {
		return []Finding{{
			Severity: Critical,
			Summary:  fmt.Sprintf("the certificate of host %s is not accepted: %v", host, err),
			Impact:   "the other hosts reject connections with this host",
			Remedy: fmt.Sprintf("create a new certificate on the machine that has ca.key: "+
				"`bumpless pki issue %s HOST --ca-dir DIR`",
				host),
		}}
	}
	return []Finding{fine("the certificate of host %s is valid until %s", host, own.NotAfter.Format("2006-01-02"))}
}
