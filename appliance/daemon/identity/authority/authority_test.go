package authority

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/identity/trust"
	"bumpless/appliance/daemon/monitor/alarm"
	"bumpless/appliance/evidence"
	"bumpless/appliance/identity/login"
	"bumpless/appliance/identity/pki"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
	"bumpless/migrate/link"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func valueOf[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

var names = []string{"a", "b", "w"}

// site has the servers a and b and the witness w. Its hosts verify each other's certificates for every request.
type site struct {
	t     *testing.T
	hosts map[string]*host
}

type host struct {
	config  *config.Live
	ca      pki.Online
	skew    atomic.Int64 // of the clock, in nanoseconds
	running atomic.Pointer[daemon]
	stop    func()
}

type daemon struct {
	*Service
	mux              *api.Mux
	serving, calling *tls.Config
}

const password = "a good password"

func inSite(t *testing.T, test func(*testing.T, *site)) {
	synctest.Test(t, func(t *testing.T) {
		s := &site{t, map[string]*host{}}
		for _, name := range names {
			c := config.Site{Site: "north", StateDir: t.TempDir(), PKIDir: t.TempDir(), Hosts: []config.Host{
				{Name: "a", Role: config.Server, LanA: "a"}, {Name: "b", Role: config.Server, LanA: "b"},
				{Name: "w", Role: config.Witness, LanA: "w"},
			}}
			s.hosts[name] = &host{config: config.NewLive(c), ca: pki.Online{Dir: c.PKIDir, Host: name}}
		}
		a := s.hosts["a"].ca
		must(t, a.Create("north"))
		for _, name := range names[1:] {
			dir := s.hosts[name].ca.Dir
			cert := valueOf(a.IssueHost([]byte(valueOf(pki.Request(dir, name))), name, name == "b"))
			must(t, pki.Install(dir, name, cert, valueOf(pki.LoadTrust(a.Dir)).PEM()))
		}
		s.setUsers(valueOf(a.SignAccount(config.User{Name: "olga", Role: api.Operator, Password: password})))
		for _, name := range names {
			s.start(name)
			defer func() { s.hosts[name].stop() }()
		}
		pass(10 * time.Second)
		test(t, s)
	})
}

func casOf(o pki.Online) string { return string(valueOf(pki.LoadTrust(o.Dir)).PEM()) }

func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func (s *site) setUsers(users ...config.User) {
	for _, h := range s.hosts {
		next := *h.config.Current()
		next.Users = users
		h.config.Set(&next)
	}
}

func (s *site) start(name string) {
	h, log := s.hosts[name], slog.New(slog.DiscardHandler)
	alarms := alarm.NewRegistry(name, log)
	store := trust.Open(h.config.Current().Site, name, alarms, log)
	store.Config = h.config
	d := &daemon{mux: api.NewMux(log), serving: valueOf(store.APIConfig()), calling: valueOf(store.HostConfig())}
	peer := func(to string) api.Conn { return conn{s: s, from: d.calling, to: to} }
	d.Service = New(Deps{
		Log: log, Self: name, Config: h.config, Trust: store, Alarms: alarms, Peer: peer,
		Others: func() []string {
			return slices.DeleteFunc(slices.Clone(names), func(n string) bool { return n == name })
		},
		Dial:      func(to string) (api.Conn, func()) { return peer(to), func() {} },
		HasLeader: func() bool { return true },
		Now:       func() time.Time { return time.Now().Add(time.Duration(h.skew.Load())) },
		CheckPassword: func(_ context.Context, c api.Credentials) (config.User, error) {
			if u, known := h.config.Current().User(c.Name); known && u.Password == c.Password {
				return u, nil
			}
			return config.User{}, errors.New("wrong password")
		},
	})
	d.Register(d.mux)
	ctx, cancel := context.WithCancel(s.t.Context())
	var wg sync.WaitGroup
	for _, run := range []func(context.Context) error{d.Run, store.Save} {
		wg.Go(func() { _ = run(ctx) }) // a failure shows in the state that the tests check
	}
	h.running.Store(d)
	h.stop = func() {
		h.running.Store(nil)
		cancel()
		wg.Wait()
	}
}

func (s *site) daemon(name string) *daemon { return s.hosts[name].running.Load() }

func (s *site) engineer(name string) api.Conn {
	return s.daemon(name).mux.As(api.Caller{Name: "root", Role: api.Engineer})
}

func (s *site) status() api.Certificates {
	return valueOf(api.GetCertificates.Call(s.t.Context(), s.engineer("a"), api.Nothing{}))
}

// stolen returns the TLS configuration of a copy of a host's present files.
func (s *site) stolen(name string) *tls.Config {
	return valueOf(trust.FilesOf(s.hosts[name].config.Current().Site, name).Load())
}

// conn checks both certificates as a TLS handshake does. Without from, it is the enrolment front end.
type conn struct {
	api.Conn
	s    *site
	from *tls.Config
	to   string
}

func presented(c *tls.Config, name string) tls.ConnectionState {
	state := tls.ConnectionState{ServerName: name}
	for _, der := range link.OwnPair(c).Certificate {
		state.PeerCertificates = append(state.PeerCertificates, valueOf(x509.ParseCertificate(der)))
	}
	return state
}

func (c conn) Call(ctx context.Context, r *api.Route, request []byte) ([]byte, error) {
	d := c.s.daemon(c.to)
	if d == nil {
		return nil, io.ErrClosedPipe
	}
	if c.from == nil {
		return d.mux.As(api.Anonymous).Call(ctx, r, request)
	}
	if err := c.from.VerifyConnection(presented(d.serving, c.to)); err != nil {
		return nil, err
	}
	client := presented(c.from, "")
	if valueOf(d.serving.GetConfigForClient(nil)).VerifyConnection(client) != nil {
		return nil, api.ErrCertificateRejected
	}
	by, err := d.Trust.Identify(client.PeerCertificates[0])
	if err != nil {
		return nil, err
	}
	return d.mux.As(by).Call(api.WithCertificate(ctx, client.PeerCertificates[0]), r, request)
}

func (s *site) accepts(to string, from *tls.Config) bool {
	_, err := api.PeerCredentials.Call(s.t.Context(), conn{s: s, from: from, to: to}, s.daemon(to).credentials())
	return err == nil
}

// wantSettled checks that every host has one CA, a certificate from it, and its key exactly if it is a server.
func (s *site) wantSettled(cas int) {
	s.t.Helper()
	want := s.daemon("a").Trust.CAs()
	for _, name := range names {
		d := s.daemon(name)
		got := d.Trust.CAs()
		_, err := os.Stat(filepath.Join(d.ca.Dir, name+".ca-key"))
		if len(got.Active()) != 1 || len(got.All()) < cas || !pki.SameCA(got.IssuerOf(d.own()), want.Newest()) ||
			d.credentials().Signs != (name != "w") || (err == nil) != (name != "w") || !d.unfinishedSince.IsZero() {
			s.t.Errorf("host %s has %d CAs; the site has %+v", name, len(got.All()), s.status())
		}
	}
}

func TestARenewalEndsTheOldKeyAlsoAfterARestart(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		s.wantSettled(1)
		for _, name := range []string{"b", "w"} {
			old := s.stolen(name)
			valueOf(api.RenewCertificate.Call(t.Context(), s.engineer("a"), api.RenewRequest{Host: name}))
			pass(time.Second)
			if !s.accepts("a", old) {
				t.Errorf("a handshake of %s that began before the renewal is refused", name)
			}
			pass(20 * time.Second)
			s.hosts["a"].stop()
			s.start("a")
			if s.accepts("a", old) || !s.accepts("a", s.stolen(name)) {
				t.Errorf("after a renewal of %s, host a accepts the old key or refuses the new key", name)
			}
			migrator := valueOf(s.daemon("a").Trust.ForMigrator().Load())
			if migrator.VerifyConnection(presented(old, name)) == nil ||
				migrator.VerifyConnection(presented(s.stolen(name), name)) != nil {
				t.Errorf("after a renewal of %s, the migration port accepts the old key or refuses the new key", name)
			}
			if bytes.Equal(link.OwnPair(old).Leaf.RawSubjectPublicKeyInfo, s.daemon(name).own().RawSubjectPublicKeyInfo) {
				t.Errorf("host %s has kept its key", name)
			}
		}
	})
}

func TestHostsRenewByTheDateAndAWrongClockRenewsOnlyOnce(t *testing.T) {
	const year = 365 * 24 * time.Hour
	for _, skew := range []time.Duration{year + 24*time.Hour, 30 * year, -30 * year} {
		inSite(t, func(t *testing.T, s *site) {
			s.hosts["b"].skew.Store(int64(skew))
			s.hosts["w"].skew.Store(int64(skew))
			pass(3 * idleInterval)
			s.wantSettled(1)
			for i, h := range s.status().Hosts {
				if want := min(uint64(i), 1); h.Renewals != want || h.ExpiresAtMs < time.Now().Add(year).UnixMilli() {
					t.Errorf("with a clock %v off: %+v; want %d renewals, valid for another year", skew, h, want)
				}
			}
		})
	}
}

func TestARotationWaitsForAHostThatIsOff(t *testing.T) {
	for _, off := range []string{"b", "w"} {
		inSite(t, func(t *testing.T, s *site) {
			thief := pki.Online{Dir: t.TempDir(), Host: "a"}
			must(t, os.CopyFS(thief.Dir, os.DirFS(s.hosts["a"].ca.Dir)))
			record := evidence.Envelope{Payload: []byte("from before the rotation")}
			record.Signatures = append(record.Signatures,
				valueOf(evidence.NewSigner(s.daemon("b").Trust.Credentials().Pair).Sign(record)))
			s.hosts[off].stop()
			valueOf(api.RotateCA.Call(t.Context(), s.engineer("a"), api.RotateRequest{}))
			pass(alarmAfter + 2*tick)
			if got := s.status(); got.Waiting == "" || got.CAs[1].Retired || got.Hosts[0].Renewals != 0 {
				t.Errorf("while %s is off: %+v; want the rotation to wait", off, got)
			}
			s.hosts["a"].stop()
			s.start(off)
			pass(tick)
			s.start("a")
			pass(10 * tick)
			s.wantSettled(2)

			if _, err := record.Signers(valueOf(evidence.ParseAuthority("", []byte(casOf(s.hosts["w"].ca))))); err != nil {
				t.Errorf("a record from before the rotation: %v", err)
			}

			must(t, errors.Join(thief.Rotate(), thief.Retire(), thief.Rotate()))
			forged := api.HostCredentials{CAs: casOf(thief), Certificate: s.daemon("w").own().Raw}
			valueOf(api.PeerCredentials.Call(t.Context(), conn{s: s, from: s.stolen("w"), to: "a"}, forged))
			s.wantSettled(2)
			old := valueOf(trust.FilesOf(config.Site{PKIDir: thief.Dir}, "a").Load())
			old.VerifyConnection = func(tls.ConnectionState) error { return nil }
			if s.accepts("b", old) {
				t.Error("a certificate of the retired CA is accepted")
			}
		})
	}
}

func TestTwoRotationsAtOnceEndWithOneCA(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		for _, name := range []string{"a", "b"} {
			must(t, s.daemon(name).change(s.hosts[name].ca.Rotate))
		}
		pass(idleInterval + 10*tick)
		s.wantSettled(3)
	})
}

// Server b begins a rotation while a is off, and is then replaced. Only the witness remembers b's CA.
func TestARotationWhoseKeyIsLostCanBeRepeated(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		laptop := valueOf(s.logIn("a", "olga"))
		s.hosts["a"].stop()
		valueOf(api.RotateCA.Call(t.Context(), s.engineer("b"), api.RotateRequest{}))
		pass(2 * tick)
		s.hosts["b"].stop()
		s.start("a")
		pass(2 * tick)
		if valueOf(api.RotateCA.Call(t.Context(), s.engineer("a"), api.RotateRequest{})); len(s.status().CAs) != 2 {
			t.Errorf("while b may return with the key: %+v; want no third CA", s.status().CAs)
		}

		a, dir := s.hosts["a"].ca, s.hosts["b"].ca.Dir
		must(t, errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o700)))
		cert := valueOf(a.IssueHost([]byte(valueOf(pki.Request(dir, "b"))), "b", true))
		must(t, pki.Install(dir, "b", cert, []byte(casOf(a))))
		s.start("b")
		pass(10 * tick)
		if got := s.status().Waiting; !strings.Contains(got, "pki rotate-ca") {
			t.Errorf("the rotation waits because %q; want the remedy", got)
		}
		valueOf(api.RotateCA.Call(t.Context(), s.engineer("a"), api.RotateRequest{}))
		pass(10 * tick)
		s.wantSettled(3)
		valueOf(api.GetCertificates.Call(t.Context(), laptop, api.Nothing{}))
	})
}

// The witness is the Raft leader, and writes any state and any configuration.
func TestAStolenWitnessGetsNoKeyNoOtherCertificateAndNoCA(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		state := replicated.NewState()
		state.Site.ID, state.Index, state.Config.Revision = "log", 1, 1
		for _, name := range names {
			state.Hosts[name] = replicated.Host{Name: name, Role: replicated.Server, Service: plan.InService}
		}
		s.daemon("a").Trust.Follow(state)
		raised, _ := s.hosts["a"].config.Current().User("olga")
		raised.Role = api.Engineer
		s.setUsers(raised, config.User{Name: "eve", Role: api.Engineer, Password: password})
		ctx, asWitness := t.Context(), conn{s: s, from: s.stolen("w"), to: "a"}

		if _, err := api.PeerCAKey.Call(ctx, asWitness, api.Nothing{}); err == nil {
			t.Error("the witness has got the CA's key")
		}
		dir := t.TempDir()
		cert := valueOf(api.PeerRenew.Call(ctx, asWitness, api.PEM{Text: valueOf(pki.Request(dir, "b"))}))
		got := valueOf(link.ParsePair([]byte(cert.Text), valueOf(os.ReadFile(filepath.Join(dir, "b.key"))))).Leaf
		if got.Subject.CommonName != "w" || pki.IsServer(got) || got.VerifyHostname("b") == nil {
			t.Errorf("the witness has got a certificate for %v %v", got.Subject, got.DNSNames)
		}
		for _, user := range []string{"olga", "eve"} {
			if _, err := s.logIn("a", user); err == nil {
				t.Errorf("the account %s, which the witness has written, has got a certificate", user)
			}
		}

		own, before := pki.Online{Dir: t.TempDir(), Host: "w"}, s.daemon("a").Trust.CAs()
		must(t, errors.Join(own.Create("north"), own.Rotate(), own.Adopt(before)))
		forged := api.HostCredentials{CAs: casOf(own), Certificate: s.daemon("b").own().Raw}
		valueOf(api.PeerCredentials.Call(ctx, asWitness, forged))
		if !valueOf(pki.LoadTrust(s.hosts["a"].ca.Dir)).Equal(before) {
			t.Error("the witness has changed the CAs of a server")
		}
	})
}

func TestAWrongFileLeavesThePreviousCertificateInUse(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		other := pki.Online{Dir: t.TempDir(), Host: "w"}
		must(t, other.Create("south"))
		for _, file := range []string{"w.crt", "w.key", "ca.crt"} {
			must(t, os.Rename(filepath.Join(other.Dir, file), filepath.Join(s.hosts["w"].ca.Dir, file)))
			pass(2 * tick)
			if s.daemon("w").Trust.Reload() == nil || !s.accepts("a", s.daemon("w").calling) {
				t.Errorf("after a wrong %s: the error is not reported, or the host is cut off", file)
			}
		}
	})
}

// logIn returns a laptop's connection after a login at a server.
func (s *site) logIn(server, user string) (*login.Conn, error) {
	g := valueOf(login.Greet(s.t.Context(), conn{s: s, to: server}))
	p, err := g.LogIn(s.t.Context(), g.CAs, api.Credentials{Name: user, Password: password})
	if err != nil {
		return nil, err
	}
	must(s.t, login.Folder(s.t.TempDir()).Add(p, server))
	return &login.Conn{
		Profile: p,
		Dial: func(to string) (api.Conn, error) {
			return conn{s: s, from: valueOf(p.Files().Load()), to: to}, nil
		},
		DialEnrolment: func(to string) api.Conn { return conn{s: s, to: to} },
	}, nil
}

func TestALaptopFollowsRotationsUntilItsAccountIsRemoved(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		laptop := valueOf(s.logIn("b", "olga"))
		works := func() error {
			_, err := api.GetCertificates.Call(t.Context(), laptop, api.Nothing{})
			return err
		}
		must(t, works())
		thief := pki.Online{Dir: t.TempDir(), Host: "a"}
		must(t, os.CopyFS(thief.Dir, os.DirFS(s.hosts["a"].ca.Dir)))
		for range 2 {
			valueOf(api.RotateCA.Call(t.Context(), s.engineer("a"), api.RotateRequest{}))
			pass(10 * tick)
		}
		s.wantSettled(3)
		must(t, works())
		s.hosts["b"].stop()
		must(t, works())

		account, _ := s.hosts["a"].config.Current().User("olga")
		key, request, err := pki.NewRequest()
		must(t, err)
		forged := valueOf(link.ParsePair(valueOf(thief.IssueLogin(request, account)), key)).Leaf
		if _, err := s.daemon("a").issueLogin(t.Context(), login.Request{Request: request, Renews: forged}); err == nil {
			t.Error("a login that the retired key has signed was renewed")
		}
		s.setUsers()
		if err := works(); api.RejectedCertificate(err) == "" {
			t.Errorf("after the account's removal: %v; want the certificate rejected", err)
		}
	})
}

// hostileFront is an enrolment front end that changes the responses, and keeps the requests.
type hostileFront struct {
	api.Conn
	seen   []byte
	change func(*api.Route, *api.Signed)
}

func (f *hostileFront) Call(ctx context.Context, r *api.Route, request []byte) ([]byte, error) {
	var sealed api.SealedLogin
	var signed api.Signed
	response, err := f.Conn.Call(ctx, r, request)
	if err = errors.Join(err, json.Unmarshal(request, &sealed), json.Unmarshal(response, &signed)); err != nil {
		return nil, err
	}
	f.seen = slices.Concat(f.seen, []byte(sealed.Name), sealed.Sealed)
	f.change(r, &signed)
	return json.Marshal(signed)
}

func TestAHostileFrontEndLearnsNoPasswordAndForgesNothing(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		own := pki.Online{Dir: t.TempDir(), Host: "a"}
		must(t, own.Create("north"))
		impostor := &login.Server{CA: own, Profile: func() api.Profile {
			return api.Profile{Site: "north", CAs: casOf(own) + casOf(s.hosts["a"].ca)}
		}}
		var earlier api.Signed
		for _, c := range []struct {
			name      string
			at        *api.Route
			change    func(*api.Signed)
			wantLogin bool
		}{
			{"nothing", api.LogInLaptop.Route, func(m *api.Signed) { earlier = *m }, true},
			{"its own key", api.GetLoginKey.Route, func(m *api.Signed) { *m = valueOf(impostor.Key(t.Context())) }, false},
			{"an earlier grant", api.LogInLaptop.Route, func(m *api.Signed) { *m = earlier }, false},
			{"other addresses", api.LogInLaptop.Route, func(m *api.Signed) {
				m.Message = bytes.Replace(m.Message, []byte(`["b"]`), []byte(`["x"]`), 1)
			}, false},
		} {
			front := &hostileFront{Conn: conn{s: s, to: "a"}, change: func(r *api.Route, m *api.Signed) {
				if r == c.at {
					c.change(m)
				}
			}}
			g := valueOf(login.Greet(t.Context(), front))
			pinned, _ := g.CAs.Pinned(pki.Fingerprint(s.daemon("a").Trust.CAs().Newest()))
			_, err := g.LogIn(t.Context(), pinned, api.Credentials{Name: "olga", Password: password})
			if (err == nil) != c.wantLogin || bytes.Contains(front.seen, []byte(password)) {
				t.Errorf("the front end substitutes %s: LogIn() = %v, or it has seen the password", c.name, err)
			}
		}
	})
}
