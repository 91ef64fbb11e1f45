// Package trust decides which certificates of the site's CA this host accepts.
//
// A Store follows the members and the revocations in the cluster state, and keeps them in state_dir/trust.json. The
// daemon reads that file before it opens a port, so a host that starts without a quorum still refuses a revoked
// certificate and a removed host.
//
//	certificate            API                    Raft port, and answering this host    migration port
//	server                 role SERVER            yes                                   as the source of that move
//	witness                role WITNESS           yes                                   no
//	host, not a member     refused with a reason  no, except as in Store.admitHost      no
//	user                   the user's role        no                                    no
//	log receiver, revoked  no                     no                                    no
package trust

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/monitor/alarm"
	"bumpless/appliance/identity/pki"
	"bumpless/ha/replicated"
	"bumpless/migrate/link"
)

// FilesOf returns the paths of a host's certificate, its key and the site's CA certificate.
func FilesOf(s config.Site, host string) link.Files {
	file := func(name string) string { return filepath.Join(s.PKIDir, name) }
	return link.Files{Cert: file(host + ".crt"), Key: file(host + ".key"), CA: file("ca.crt"), Role: pki.HostRole}
}

// Store holds the site's members and revocations. Its methods are safe for concurrent use, and never wait for the disk.
type Store struct {
	// Files are the TLS files of this host.
	Files link.Files
	// Config supplies the accounts. Set it before the first request.
	Config *config.Live

	loading     sync.Mutex // held by Reload
	credentials link.Credentials
	cas         atomic.Pointer[pki.Trust]
	stale       atomic.Bool // see Recheck

	self       string
	path       string
	log        *slog.Logger
	alarms     *alarm.Registry
	unsaved    chan struct{} // wakes Save
	work       chan struct{} // wakes Enforce
	unrecorded chan struct{} // wakes Record

	mu   sync.Mutex
	list list
	// damage is why the file could not be read. It is nil once a cluster state has arrived.
	damage error
	raft   Raft // nil until Enforce starts
	// presented lists, by host, the serial numbers of the certificates that Store.admitHost has accepted.
	presented map[string][]string
	sighted   map[string]sighting // by serial number
}

// Open reads the members and revocations that this host has saved. A host that has saved none takes the hosts of its
// configuration as the members.
func Open(site config.Site, self string, alarms *alarm.Registry, log *slog.Logger) *Store {
	s := &Store{
		Files:      FilesOf(site, self),
		Config:     config.NewLive(site),
		sighted:    map[string]sighting{},
		self:       self,
		path:       filepath.Join(site.StateDir, FileName),
		log:        log,
		alarms:     alarms,
		unsaved:    make(chan struct{}, 1),
		work:       make(chan struct{}, 1),
		unrecorded: make(chan struct{}, 1),
		presented:  map[string][]string{},
	}
	if s.list, s.damage = load(s.path); s.damage != nil {
		s.alarm("this host does not know which certificates are revoked, and refuses users over the network "+
			"until it has reached a quorum: %v", s.damage)
	}
	if len(s.list.Members) == 0 {
		s.list.Members = map[string]replicated.Role{}
		for _, h := range site.Hosts {
			s.list.Members[h.Name] = replicated.Role(h.Role)
		}
	}
	return s
}

// Follow takes the members and revocations of a cluster state. It ignores the members of a state that is older than
// the saved list, and never forgets a revocation, because a daemon replays old states after its start.
func (s *Store) Follow(state replicated.State) {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := s.list.after(state)
	repaired := s.damage != nil && state.Config.Revision > 0
	if repaired {
		s.damage = nil
	}
	changed := !maps.Equal(next.Members, s.list.Members) || !slices.Equal(next.Revoked, s.list.Revoked) ||
		next.Site.ID != s.list.Site.ID
	if changed || repaired {
		s.list = next
		wake(s.unsaved)
	}
	wake(s.work)
}

func wake(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

func (s *Store) current() list {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.list
}

// Revocations returns the revoked certificates.
func (s *Store) Revocations() replicated.Revocations { return s.current().Revoked }

// ForMigrator returns the TLS files for a migrator. It includes the revocations and the renewals,
// because that process cannot ask the Store.
func (s *Store) ForMigrator() link.Files {
	s.SettleRenewals()
	f := s.Files
	f.Renewals = s.current().Renewals
	for _, r := range s.Revocations() {
		f.Revoked = append(f.Revoked, r.Serial)
	}
	return f
}

// Caller returns the caller of a request from the named host, or a refusal if that host is not a member.
func (s *Store) Caller(host string) (api.Caller, error) {
	role, member := s.current().Members[host]
	if !member {
		return api.Caller{Name: host, Role: pki.HostRole}, api.Refusef(api.NotAMember,
			"host %[1]s is not a member of the site: wipe it, and join it with a token from "+
				"`bumpless host token`", host)
	}
	return api.HostCaller(host, role), nil
}

func rejected(format string, args ...any) error {
	return api.Refusef(api.InvalidCertificate, format, args...)
}

// Identify returns the caller whom a verified certificate with one role stands for. It returns a refusal if the
// certificate is revoked, or names a host that is not a member.
func (s *Store) Identify(c *x509.Certificate) (api.Caller, error) {
	caller := api.Caller{Name: c.Subject.CommonName, Role: c.Subject.OrganizationalUnit[0]}
	s.mu.Lock()
	damage := s.damage
	s.mu.Unlock()
	switch err := s.checkRevoked(c.Subject.CommonName, link.SerialOf(c)); {
	case err != nil:
		return caller, err
	case caller.Role == pki.HostRole:
		return s.Caller(caller.Name)
	case !slices.Contains(pki.Roles, caller.Role):
		return caller, rejected("the certificate of %s has the role %s, which gives no access", caller.Name, caller.Role)
	case damage != nil:
		return caller, rejected("host %s does not know which certificates are revoked: "+
			"ask another host, or use this host's console", s.self)
	}
	if err := s.checkUser(c); err != nil {
		return caller, rejected("%v", err)
	}
	return caller, nil
}

// CheckRevoked returns an error if a certificate is revoked, or if this host cannot know that.
func (s *Store) CheckRevoked(c *x509.Certificate) error {
	s.mu.Lock()
	damage := s.damage
	s.mu.Unlock()
	return errors.Join(damage, s.checkRevoked(c.Subject.CommonName, link.SerialOf(c)))
}

func (s *Store) checkRevoked(name, serial string) error {
	r, revoked := s.Revocations().Find(serial)
	if !revoked {
		return nil
	}
	remedy := ""
	if _, member := s.current().Members[name]; r.RetiredAtMs != 0 && member {
		remedy = ": if this machine was not replaced, give it a new certificate"
	} else if r.RetiredAtMs != 0 {
		remedy = ": if the host was removed and is to join again, " +
			"wipe it, and get a token from `bumpless host token`"
	}
	return rejected("the certificate of %s with the serial number %s is revoked%s", name, r.Serial, remedy)
}

// APIConfig returns the TLS configuration of the API's server, which must pass each request's certificate to Identify.
// The handshake of a revoked host succeeds, so that the host gets a refusal that it can authenticate: a replaced
// machine must learn that it may not start its guests.
func (s *Store) APIConfig() (*tls.Config, error) {
	return s.config("", func(c *x509.Certificate) error {
		if pki.RoleOf(c) == pki.HostRole {
			return s.CheckRenewal(c)
		}
		return s.checkRevoked(c.Subject.CommonName, link.SerialOf(c))
	})
}

// HostConfig returns the TLS configuration of the Raft port, and of the connections that this host opens to other
// hosts. It accepts only hosts that are members.
func (s *Store) HostConfig() (*tls.Config, error) {
	return s.config(pki.HostRole, func(c *x509.Certificate) error {
		host, serial := c.Subject.CommonName, link.SerialOf(c)
		if err := s.admitHost(host, serial); err != nil {
			return err
		}
		if err := s.CheckRenewal(c); err != nil {
			return err
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		if known := s.presented[host]; !slices.Contains(known, serial) {
			s.presented[host] = append(slices.Clone(known[max(0, len(known)+1-replicated.MaxCertificates):]), serial)
			wake(s.work)
		}
		return nil
	})
}

// config returns a TLS configuration that follows Reload.
func (s *Store) config(role string, admit func(*x509.Certificate) error) (*tls.Config, error) {
	if err := s.Reload(); err != nil {
		return nil, err
	}
	return s.credentials.Config(role, admit), nil
}

// admitHost returns an error unless the host is a member and its certificate is not revoked. There are two exceptions:
//
//   - A removed host is accepted until it has left the Raft configuration, because that step may need its vote.
//   - A host is accepted if a member names it as the leader, because it may have joined while this host was off.
func (s *Store) admitHost(host, serial string) error {
	_, err := s.Caller(host)
	revoked := s.checkRevoked(host, serial)
	s.mu.Lock()
	raft := s.raft
	s.mu.Unlock()
	if err != nil && raft != nil {
		r, _ := s.Revocations().Find(serial)
		leaving := len(raft.Members(host)) > 0 && (revoked == nil || r.RetiredAtMs != 0)
		if leaving || revoked == nil && raft.Leader() == host {
			return nil
		}
	}
	if revoked != nil {
		return revoked
	}
	return err
}

func (s *Store) alarm(format string, args ...any) {
	s.alarms.Set("trust", api.NewAlarm(api.AlarmRevocationsUnsaved, api.Subject{}, fmt.Sprintf(format, args...)))
}

// Register adds the handler of api.ListRevocations to mux.
func (s *Store) Register(mux *api.Mux) {
	api.Handle(mux, api.ListRevocations, api.IgnoreRequest(func(context.Context) (replicated.Revocations, error) {
		return append(replicated.Revocations{}, s.Revocations()...), nil
	}))
}
