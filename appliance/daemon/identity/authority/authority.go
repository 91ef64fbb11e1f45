// Package authority keeps a host's certificate and the site's CAs up to date, and issues certificates on a server.
//
// There is no coordinator, and nothing is in the Raft log, whose leader may be a witness. Each host exchanges its CAs
// and its certificate with the other members, and then takes the first of these steps that applies:
//
//	condition                                                      step
//	a peer proves a new CA or a retirement                         save it (pki.Trust.Merge)
//	this server lacks the key of the newest CA                     fetch it from another server
//	every member trusts a newer CA than this host's issuer         renew
//	half of the certificate's lifetime is over                     renew
//	every member has a certificate of the newest CA, and its key   retire the older CAs
//
// Every step follows from the files in pki_dir, so a rotation continues after any restart. With an offline CA, the
// service only loads the files again when they change.
package authority

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/identity/trust"
	"bumpless/appliance/daemon/monitor/alarm"
	"bumpless/appliance/daemon/service"
	"bumpless/appliance/host/clock"
	"bumpless/appliance/identity/login"
	"bumpless/appliance/identity/pki"
	"bumpless/migrate/link"
)

const (
	// tick is the interval at which the files are read, and at which a host with unfinished work asks the others.
	tick = 2 * time.Second
	// idleInterval separates the exchanges of a host that has nothing to do.
	idleInterval = time.Minute
	// renewInterval separates renewals that only the date calls for. A wrong clock calls for them all the time.
	renewInterval = 24 * time.Hour
	// alarmAfter is how long a rotation or a missing key may last without an alarm.
	alarmAfter = 30 * time.Second
	// askTimeout bounds a request to another host.
	askTimeout = 3 * time.Second
)

// Deps are the dependencies of a Service.
type Deps struct {
	Log    *slog.Logger
	Self   string
	Config *config.Live
	Trust  *trust.Store
	Alarms *alarm.Registry
	// Others lists the other hosts, members or not.
	Others func() []string
	Peer   func(host string) api.Conn
	// Dial returns a new connection, which presents this host's present certificate, and a function that closes it.
	Dial      func(host string) (api.Conn, func())
	HasLeader func() bool
	// CheckPassword returns the account that the credentials prove.
	CheckPassword func(context.Context, api.Credentials) (config.User, error)
	Now           func() time.Time
}

// Service is a host's part of the site's CA.
type Service struct {
	Deps
	ca     pki.Online
	logins *login.Server
	wake   chan struct{}

	files    sync.Mutex // held while files in pki_dir change; never during a request to another host
	renewing sync.Mutex

	// Only Run uses these times, which have a monotonic reading.
	exchanged, renewAfter, unfinishedSince time.Time
}

// New returns the Service of a host.
func New(d Deps) *Service {
	s := &Service{Deps: service.Require(d), wake: make(chan struct{}, 1)}
	s.ca = pki.Online{Dir: d.Config.Current().PKIDir, Host: d.Self, Now: d.Now}
	s.logins = &login.Server{CA: s.ca, Profile: s.profile, Issue: s.issueLogin}
	return s
}

// Run takes the steps in the package comment until ctx ends.
func (s *Service) Run(ctx context.Context) error {
	accounts := s.Config.Watch(ctx)
	for woken := true; ctx.Err() == nil; {
		s.reload()
		if pki.Renews(s.own()) && (woken || !s.unfinishedSince.IsZero() || time.Since(s.exchanged) >= idleInterval) {
			s.exchanged = time.Now()
			s.report(s.step(ctx))
		}
		woken = false
		select {
		case <-ctx.Done():
		case <-accounts:
			s.Trust.Recheck()
		case <-s.wake:
			woken = true
		case <-time.After(time.Until(clock.NextTick(tick))):
		}
	}
	return nil
}

func (s *Service) reload() {
	s.Trust.SettleRenewals()
	var alarms []api.Alarm
	if err := s.change(func() error { return nil }); err != nil {
		alarms = append(alarms, api.NewAlarm(api.AlarmCertificateUnreadable, api.Subject{Component: "pki_dir"},
			fmt.Sprintf("the daemon keeps its previous certificate, but a restart would fail: %v", err)))
	}
	s.Alarms.Set("pki-files", alarms...)
}

// change runs a function that writes to pki_dir, and loads the result.
func (s *Service) change(write func() error) error {
	s.files.Lock()
	defer s.files.Unlock()
	return errors.Join(write(), s.Trust.Reload())
}

func (s *Service) wakeUp() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// own returns this host's certificate.
func (s *Service) own() *x509.Certificate { return s.Trust.Credentials().Pair().Leaf }

// report raises an alarm for work that stays unfinished.
func (s *Service) report(unfinished []api.Alarm) {
	if len(unfinished) == 0 {
		s.unfinishedSince = time.Time{}
	} else if s.unfinishedSince.IsZero() {
		s.unfinishedSince = time.Now()
	}
	if time.Since(s.unfinishedSince) < alarmAfter {
		unfinished = nil
	}
	s.Alarms.Set("authority", unfinished...)
}

// step takes the steps that are possible now, and returns the alarms of the work that is left.
func (s *Service) step(ctx context.Context) (unfinished []api.Alarm) {
	members := s.exchange(ctx)
	cas := s.Trust.CAs()
	if pki.IsServer(s.own()) {
		if err := s.fetchKey(ctx, members); err != nil {
			unfinished = append(unfinished, api.NewAlarm(api.AlarmCAKeyMissing, api.Subject{Host: s.Self}, err.Error()))
		}
	}
	var failed error
	switch own := s.own(); {
	case !pki.SameCA(cas.IssuerOf(own), cas.Newest()):
		// Until then, a host that was off could not verify this host's records and its frames on the station bus.
		if members.lacking(func(m member) bool { return m.trusts }) == "" {
			failed = s.renew(ctx, members)
		}
	case due(own, s.Now()) && time.Now().After(s.renewAfter):
		s.renewAfter = time.Now().Add(renewInterval)
		if err := s.renew(ctx, members); err != nil {
			s.renewAfter = time.Now().Add(renewInterval / 24)
			s.Log.Warn("cannot renew this host's certificate; the next attempt is in an hour", "error", err)
		}
	}
	if len(cas.Active()) == 1 {
		return unfinished
	}
	waiting := members.waiting()
	if waiting == "" && members[s.Self].signs {
		if failed = s.change(func() error { return errors.Join(s.ca.Retire(), s.ca.ImportKeys(nil)) }); failed == nil {
			s.Log.Info("the old CA is retired", "new", pki.Fingerprint(cas.Newest()))
			s.wakeUp()
			return unfinished
		}
	}
	if failed != nil {
		waiting = fmt.Sprintf("host %s: %v", s.Self, failed)
	}
	return append(unfinished, api.NewAlarm(api.AlarmRotationWaits, api.Subject{}, "the old CA is still trusted: "+waiting))
}

// due reports whether half of a certificate's lifetime is over. A certificate from a clock that was ahead is due too.
func due(c *x509.Certificate, now time.Time) bool {
	return now.Before(c.NotBefore) || now.After(c.NotBefore.Add(c.NotAfter.Sub(c.NotBefore)/2))
}

// member is what a host has reported, compared with this host's newest CA.
type member struct {
	err  error
	cert *x509.Certificate
	// trusts, uses and signs state whether it trusts that CA, has a certificate from it, and has its key.
	trusts, uses, signs bool
}

type members map[string]member

// lacking returns the first host that does not meet a condition, or "".
func (ms members) lacking(condition func(member) bool) string {
	for _, host := range slices.Sorted(maps.Keys(ms)) {
		if !condition(ms[host]) {
			return host
		}
	}
	return ""
}

// keyLost reports whether no server has the key of the newest CA, as after the loss of the server that has made it.
func (ms members) keyLost() bool {
	return ms.lacking(func(m member) bool { return m.err == nil && !(m.signs && pki.IsServer(m.cert)) }) == ""
}

// waiting returns why the old CA cannot be retired yet, or "".
func (ms members) waiting() string {
	if host := ms.lacking(func(m member) bool { return m.err == nil }); host != "" {
		return fmt.Sprintf("host %[1]s does not answer; start it, or run `bumpless host remove %[1]s`", host)
	}
	if ms.keyLost() {
		return "no server has the key of the new CA; run `bumpless pki rotate-ca` again, on the oldest server"
	}
	if host := ms.lacking(func(m member) bool { return m.trusts }); host != "" {
		return "host " + host + " does not trust the new CA yet"
	}
	if host := ms.lacking(func(m member) bool { return m.uses && (m.signs || !pki.IsServer(m.cert)) }); host != "" {
		return "host " + host + " has no certificate or no key of the new CA yet"
	}
	return ""
}

// exchange sends this host's credentials to the other members, and returns the state of all members.
func (s *Service) exchange(ctx context.Context) members {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	hosts := slices.DeleteFunc(s.Others(), func(host string) bool {
		_, err := s.Trust.Caller(host)
		return err != nil
	})
	own := s.credentials()
	answers, errs := make([]api.HostCredentials, len(hosts)), make([]error, len(hosts))
	var wg sync.WaitGroup
	for i, host := range hosts {
		wg.Go(func() {
			if answers[i], errs[i] = api.PeerCredentials.Call(ctx, s.Peer(host), own); errs[i] == nil {
				errs[i] = s.learn(host, answers[i])
			}
		})
	}
	wg.Wait()
	all := members{s.Self: s.assess(s.credentials())}
	for i, host := range hosts {
		if all[host] = (member{err: errs[i]}); errs[i] == nil {
			all[host] = s.assess(answers[i])
		}
	}
	return all
}

func (s *Service) credentials() api.HostCredentials {
	cas := s.Trust.CAs()
	issuer, _ := s.ca.Issuer() // nil without a usable key; fetchKey reports that
	return api.HostCredentials{
		CAs: string(cas.PEM()), Certificate: s.own().Raw, Signs: pki.SameCA(issuer, cas.Newest()),
	}
}

func (s *Service) assess(c api.HostCredentials) member {
	theirs, err1 := pki.ParseTrust([]byte(c.CAs))
	cert, err2 := x509.ParseCertificate(c.Certificate)
	if err := errors.Join(err1, err2); err != nil {
		return member{err: err}
	}
	cas := s.Trust.CAs()
	trusts := pki.SameCA(theirs.Newest(), cas.Newest())
	return member{cert: cert, trusts: trusts, uses: pki.SameCA(cas.IssuerOf(cert), cas.Newest()), signs: trusts && c.Signs}
}

// learn takes the proved changes of the CAs from another host, and notes the renewal of its certificate.
func (s *Service) learn(host string, c api.HostCredentials) error {
	offered, err1 := pki.ParseTrust([]byte(c.CAs))
	cert, err2 := x509.ParseCertificate(c.Certificate)
	if err := errors.Join(err1, err2); err != nil || !pki.Renews(s.own()) {
		return err
	}
	if cas := s.Trust.CAs(); !cas.Merge(offered).Equal(cas) {
		err := s.change(func() error { return s.Trust.CAs().Merge(offered).Save(s.ca.Dir) })
		if err != nil {
			return err
		}
		s.wakeUp()
	}
	if cert.Subject.CommonName == host && pki.RoleOf(cert) == pki.HostRole && s.Trust.CAs().IssuerOf(cert) != nil {
		return s.Trust.CheckRenewal(cert)
	}
	return nil
}

// askSigners sends a request to each other host that has the newest CA's key, until one request succeeds.
func (s *Service) askSigners(ctx context.Context, ms members, ask func(context.Context, api.Conn) error) error {
	failed := errors.New("no other server with the key of the site's CA answers")
	for host, m := range ms {
		if !m.signs || host == s.Self {
			continue
		}
		bounded, cancel := context.WithTimeout(ctx, askTimeout)
		conn, hangUp := s.Dial(host)
		err := ask(bounded, conn)
		hangUp()
		if cancel(); err == nil {
			return nil
		}
		failed = errors.Join(failed, err)
	}
	return failed
}

// fetchKey makes sure that this server has the key of the newest CA, and no key of a retired CA.
func (s *Service) fetchKey(ctx context.Context, ms members) error {
	if ms[s.Self].signs {
		return s.change(func() error { return s.ca.ImportKeys(nil) })
	}
	return s.askSigners(ctx, ms, func(ctx context.Context, conn api.Conn) error {
		keys, err := api.PeerCAKey.Call(ctx, conn, api.Nothing{})
		if err == nil {
			err = s.change(func() error { return s.ca.ImportKeys([]byte(keys.Text)) })
		}
		if ms[s.Self] = s.assess(s.credentials()); err == nil && !ms[s.Self].signs {
			err = errors.New("a server has sent a wrong key")
		}
		return err
	})
}

// renew gives this host a new key and a new certificate. Open connections are not affected.
func (s *Service) renew(ctx context.Context, ms members) error {
	s.renewing.Lock()
	defer s.renewing.Unlock()
	var request []byte
	err := s.change(func() (err error) {
		request, err = pki.RequestRenewal(s.ca.Dir, s.Self)
		return err
	})
	if err != nil {
		return err
	}
	old := s.own()
	install := func(cert []byte) error {
		return s.change(func() error { return pki.Install(s.ca.Dir, s.Self, cert, s.Trust.CAs().PEM()) })
	}
	if ms[s.Self].signs {
		var cert []byte
		if cert, err = s.ca.Renew(request, old); err == nil {
			err = install(cert)
		}
	}
	if !ms[s.Self].signs || err != nil {
		own := err
		err = s.askSigners(ctx, ms, func(ctx context.Context, conn api.Conn) error {
			cert, err := api.PeerRenew.Call(ctx, conn, api.PEM{Text: string(request)})
			if err != nil {
				return err
			}
			return install([]byte(cert.Text))
		})
		if err != nil {
			return errors.Join(own, err)
		}
	}
	_, count := link.Renewal(s.own())
	s.Log.Info("renewed this host's certificate", "renewal", count, "expires", s.own().NotAfter)
	s.wakeUp() // to notify the other hosts
	return nil
}
