package trust

import (
	"crypto/x509"
	"fmt"
	"time"

	"bumpless/appliance/identity/pki"
	"bumpless/migrate/link"
)

// renewalGrace is how long a host's previous certificate can still open a connection after this host has seen its
// renewal. It exceeds the duration of a handshake.
const renewalGrace = 15 * time.Second

// maxRenewed bounds list.Renewals.
const maxRenewed = 1024

// sighting is a renewal that is younger than renewalGrace.
type sighting struct {
	count uint64
	at    time.Time
}

// Reload reads this host's certificate, its key and the site's CAs again. New connections use them. After an error, the
// previous files stay in use.
func (s *Store) Reload() error {
	s.loading.Lock()
	defer s.loading.Unlock()
	changed, err := s.credentials.Load(s.Files)
	if !changed {
		return err
	}
	cas, err := pki.ParseTrust(s.credentials.CAs())
	if err == nil {
		s.cas.Store(&cas)
		s.Recheck()
	}
	return err
}

// Credentials returns this host's certificate, its key and the site's CAs as Reload has last read them.
func (s *Store) Credentials() *link.Credentials { return &s.credentials }

// CAs returns the site's CAs as Reload has last read them.
func (s *Store) CAs() pki.Trust {
	if cas := s.cas.Load(); cas != nil {
		return *cas
	}
	return pki.Trust{}
}

// Recheck makes Enforce check the open connections, such as after a change of the accounts.
func (s *Store) Recheck() {
	s.stale.Store(true)
	wake(s.work)
}

// CheckRenewal returns an error if a later renewal has superseded a host's verified certificate, and otherwise
// remembers the certificate. So a renewal ends the old key without an entry in the list of revocations.
//
// Only new connections are checked. An open connection may carry a lease or a disk's writes.
func (s *Store) CheckRenewal(c *x509.Certificate) error {
	serial, count := link.Renewal(c)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.settleRenewals()
	if err := link.Superseded(c, s.list.Renewals); err != nil {
		return rejected("%v: if the host's disk was restored from an image, run `bumpless host token --replace %s`", err,
			c.Subject.CommonName)
	}
	if count > s.list.Renewals[serial] && count > s.sighted[serial].count {
		s.sighted[serial] = sighting{count, time.Now()}
	}
	return nil
}

// SettleRenewals saves the renewals whose grace has ended.
func (s *Store) SettleRenewals() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.settleRenewals()
}

func (s *Store) settleRenewals() {
	for serial, seen := range s.sighted {
		if time.Since(seen.at) < renewalGrace {
			continue
		}
		delete(s.sighted, serial)
		next := map[string]uint64{serial: seen.count}
		for other, count := range s.list.Renewals {
			if _, revoked := s.list.Revoked.Find(other); other != serial && !revoked && len(next) < maxRenewed {
				next[other] = count
			}
		}
		s.list.Renewals = next
		wake(s.unsaved)
	}
}

// checkUser returns an error if a user's certificate has ended with its account or with its CA.
func (s *Store) checkUser(c *x509.Certificate) error {
	if s.CAs().FromRetiredCA(c) {
		return fmt.Errorf("the certificate of %s is from a retired CA: run `bumpless user login`", c.Subject.CommonName)
	}
	return pki.CheckLogin(c, s.Config.Current().Site)
}
