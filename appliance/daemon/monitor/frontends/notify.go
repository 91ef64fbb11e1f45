package frontends

import (
	"bytes"
	"cmp"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"regexp"

	"golang.org/x/sys/unix"

	"bumpless/appliance/config"
	"bumpless/appliance/daemon/evidence/outbox"
	"bumpless/appliance/frontend"
	"bumpless/appliance/frontend/contact"
	"bumpless/appliance/frontend/syslog"
	"bumpless/appliance/frontend/webhook"
	"bumpless/appliance/host/atomicfile"
)

func syslogSpec(d Deps) Spec {
	return Spec{
		Name: syslog.Name, Delivers: always,
		Settings: func(site config.Site, _ config.Host) (any, bool, error) {
			if site.Management.Syslog.Server == "" {
				return nil, false, nil
			}
			s, err := d.syslogSettings(site)
			return s, true, err
		},
		Open: func(site config.Site, _ config.Host) ([]*os.File, error) {
			server := site.Management.Syslog.Server
			return d.openFeed(outbox.Subscription{Name: syslog.Name, Address: server, Logs: true})
		},
	}
}

func (d Deps) syslogSettings(site config.Site) (s syslog.Settings, err error) {
	c, siteCA := site.Management.Syslog, filepath.Join(site.PKIDir, "ca.crt")
	name, _, _ := net.SplitHostPort(c.Server) // the configuration is valid
	s = syslog.Settings{Site: site.Site, Host: d.Self, Server: c.Server, ServerName: cmp.Or(c.ServerName, name)}
	if s.CAs, err = readCAs(cmp.Or(c.CAFile, siteCA)); err != nil {
		return s, err
	}
	if s.SiteCA = c.CAFile == ""; s.SiteCA {
		for _, r := range d.Revocations() {
			s.Revoked = append(s.Revoked, r.Serial)
		}
	}
	s.Identity, err = syslogIdentity(site, d.Self)
	return s, err
}

// syslogIdentity returns the certificate that the host presents to the syslog server. The process handles a stranger's
// bytes, so it must not get a key that gives access to the site.
func syslogIdentity(site config.Site, self string) (frontend.Identity, error) {
	c := site.Management.Syslog
	if c.CertFile == "" {
		c.CertFile = filepath.Join(site.StateDir, "syslog-client.pem")
		c.KeyFile = c.CertFile
		if _, err := os.Stat(c.CertFile); errors.Is(err, fs.ErrNotExist) {
			i, err := selfSigned(&x509.Certificate{
				Subject:  pkix.Name{CommonName: self, Organization: []string{site.Site}},
				DNSNames: []string{self}, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
			})
			if err == nil {
				err = atomicfile.Write(c.CertFile, []byte(i.CertPEM+i.KeyPEM), 0o600)
			}
			return i, err
		}
	}
	pair, err := readPair(c.CertFile, c.KeyFile)
	if err == nil {
		err = checkPowerless(pair.Leaf, site, config.Host{Name: self})
	}
	if err != nil {
		return frontend.Identity{}, fmt.Errorf("cannot use %s and its key file: %w", c.CertFile, err)
	}
	return encodeIdentity(pair)
}

// bearerToken matches the tokens that fit into a header.
var bearerToken = regexp.MustCompile(`^[!-~]+$`)

func webhookSpec(d Deps) Spec {
	return Spec{
		Name: webhook.Name, Delivers: always,
		Settings: func(site config.Site, _ config.Host) (_ any, enabled bool, err error) {
			c := site.Management.Webhook
			s := webhook.Settings{Site: site.Site, Host: d.Self, URL: c.URL}
			if c.CAFile != "" {
				s.CAs, err = readCAs(c.CAFile)
			}
			if c.TokenFile != "" && err == nil {
				var token []byte
				token, err = readSmallFile(c.TokenFile)
				if s.Token = string(bytes.TrimSpace(token)); err == nil && !bearerToken.MatchString(s.Token) {
					err = fmt.Errorf("%s must contain one token of ASCII characters without spaces", c.TokenFile)
				}
			}
			return s, c.URL != "", err
		},
		Open: func(site config.Site, _ config.Host) ([]*os.File, error) {
			return d.openFeed(outbox.Subscription{Name: webhook.Name, Address: site.Management.Webhook.URL})
		},
	}
}

func contactSpec() Spec {
	return Spec{
		Name: contact.Name, Delivers: always, Deadline: contact.Deadline,
		Settings: func(_ config.Site, host config.Host) (any, bool, error) {
			return host.Contact, host.Contact.Device != "", nil
		},
		Open: func(_ config.Site, host config.Host) ([]*os.File, error) {
			f, err := contact.Open(host.Contact)
			if err != nil {
				return nil, err
			}
			return []*os.File{f}, nil
		},
	}
}

// openFeed returns a connection to the outbox for a new process. The outbox serves it until the process ends.
func (d Deps) openFeed(s outbox.Subscription) ([]*os.File, error) {
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("connect to the outbox: %w", err)
	}
	go func() {
		ours := os.NewFile(uintptr(pair[0]), "front end")
		defer ours.Close()
		_ = d.Outbox.Serve(ours, s) // the process ends when the connection closes, and that is reported
	}()
	return []*os.File{os.NewFile(uintptr(pair[1]), "outbox")}, nil
}

// readCAs returns the certificates in a PEM file, without any key that the file also contains.
func readCAs(path string) (cas []byte, err error) {
	text, err := readSmallFile(path)
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if _, invalid := x509.ParseCertificate(block.Bytes); invalid == nil {
			cas = append(cas, pem.EncodeToMemory(block)...)
		}
	}
	if err == nil && cas == nil {
		err = errors.New(path + " contains no PEM certificate")
	}
	return cas, err
}

func always() bool { return true }
