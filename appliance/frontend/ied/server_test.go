package ied

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"math/big"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/frontend"
	"bumpless/ha/plan"
	"bumpless/iec61850/mms/mmstest"
	"bumpless/iec61850/mms/server"
	"bumpless/iec61850/model"
	"bumpless/migrate/listener"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// pipes is a net.Listener for connections in memory, which come from 192.0.2.7.
type pipes struct {
	net.Listener
	accepted chan net.Conn
	ctx      context.Context
}

type remote struct{ net.Conn }

func (remote) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(192, 0, 2, 7), Port: 1} }

func (p pipes) Accept() (net.Conn, error) {
	select {
	case c := <-p.accepted:
		return remote{c}, nil
	case <-p.ctx.Done():
		return nil, net.ErrClosed
	}
}

func (pipes) Close() error { return nil }

// site is a running server with a daemon that sends a view every second, unless it hangs.
type site struct {
	t        *testing.T
	listener pipes
	views    *frontend.Views
	refused  atomic.Int64 // clients that were reported to the audit trail

	mu       sync.Mutex
	view     api.View
	hangs    bool
	answer   api.Accepted
	refusal  error
	requests []string
}

func start(t *testing.T, settings Settings) *site {
	s := &site{t: t, listener: pipes{accepted: make(chan net.Conn), ctx: t.Context()}, views: frontend.NewViews()}
	s.change(func(v *api.View) { *v = sampleView() })
	log := slog.New(slog.DiscardHandler)
	mux := api.NewMux(log)
	api.Handle(mux, api.Drain, s.handler("draining"))
	api.Handle(mux, api.Resume, s.handler("in-service"))
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		err := Serve(t.Context(), frontend.Env[Settings]{
			Settings: settings, Listeners: []net.Listener{s.listener}, Views: s.views, Log: log,
			Refused: func(r listener.Refusals) { s.refused.Add(int64(r.Count)) },
			Conn:    func(token, _ string) api.Conn { return mux.As(api.Caller{Name: token, Role: api.Operator}) },
		})
		if !errors.Is(err, context.Canceled) {
			t.Errorf("Serve() = %v", err)
		}
	})
	running.Go(func() {
		for {
			select {
			case <-time.After(time.Second):
				s.change(func(*api.View) {})
			case <-t.Context().Done():
				return
			}
		}
	})
	return s
}

func (s *site) change(edit func(*api.View)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.view.Hosts, s.view.Guests = slices.Clone(s.view.Hosts), slices.Clone(s.view.Guests)
	if edit(&s.view); !s.hangs {
		s.views.Set(s.view)
	}
}

func (s *site) handler(service string) func(context.Context, api.Caller, api.HostRequest) (api.Accepted, error) {
	return func(_ context.Context, by api.Caller, r api.HostRequest) (a api.Accepted, err error) {
		s.change(func(v *api.View) {
			if a, err = s.answer, s.refusal; !r.DryRun && err == nil {
				s.requests = append(s.requests, fmt.Sprint(by.Name, " ", r.Host, " ", service))
				v.Hosts[1].Service = plan.Service(service)
			}
		})
		return a, err
	}
}

func (s *site) connect() net.Conn {
	client, accepted := net.Pipe()
	s.listener.accepted <- accepted
	return client
}

func (s *site) dial() *mmstest.Client {
	c, err := mmstest.Associate(s.connect())
	must(s.t, err)
	s.t.Cleanup(func() { c.Close() })
	return c
}

// subscribe enables a block, and skips the report of the general interrogation.
func subscribe(t *testing.T, c *mmstest.Client, block string) {
	must(t, c.Subscribe(domain+"/LLN0$"+block))
	_, err := c.Report(time.Second)
	must(t, err)
}

func TestAnAlarmIsReportedAtOnceWithItsID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := start(t, Settings{Device: sampleDevice()})
		c := s.dial()
		subscribe(t, c, "BR$brcbAlarms01")
		if r, err := c.Report(time.Minute); err == nil {
			t.Fatalf("a site without changes reports %+v", r)
		}
		s.change(func(v *api.View) { v.Alarms = []api.Alarm{lanLost()} })
		r, err := c.Report(time.Millisecond)
		if must(t, err); len(r.Entries) != 2 || show(r.Entries[1].Value.Elements) != "lan.lost;lan-b;high" {
			t.Errorf("the report has %+v; want GrWrn and the alarm", r.Entries)
		}

		s.change(func(*api.View) { s.hangs = true })
		r, err = c.Report(api.ViewLifetime + time.Millisecond)
		if must(t, err); len(r.Entries) != model.MaxMembers || show(r.Entries[0].Value.Elements) != "true old" {
			t.Errorf("after the daemon hangs, the report has %d entries; want all, and GrAlm", len(r.Entries))
		}
	})
}

func TestAClientMissesNoAlarmWhenAGuestIsAdded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := start(t, Settings{Device: sampleDevice()})
		c := s.dial()
		must(t, c.Enable(domain+"/LLN0$BR$brcbAlarms01"))
		s.change(func(v *api.View) { v.Guests, v.Alarms = append(v.Guests, sampleGuest(3)), []api.Alarm{lanLost()} })
		synctest.Wait()
		s.change(func(v *api.View) { v.Alarms = nil })
		if _, err := c.Domains(); err == nil {
			t.Fatal("the association has outlived the model's structure")
		}
		c = s.dial()
		must(t, c.Enable(domain+"/LLN0$BR$brcbAlarms01"))
		for _, want := range []string{"lan.lost;lan-b;high", ""} {
			if r, err := c.Report(time.Second); err != nil || show(r.Entries[1].Value.Elements) != want {
				t.Fatalf("Report() = %+v, %v; want %q", r, err, want)
			}
		}
	})
}

const drainB = domain + "/HostGGIO2$CO$SPCSO1"

func TestADrainEndsWhenTheServerCanBeSwitchedOff(t *testing.T) {
	for want, end := range map[error]func(*site, *api.View){
		nil: func(_ *site, v *api.View) { finishDrain(v, true) },
		server.BlockedByProcess: func(_ *site, v *api.View) {
			v.Alarms = []api.Alarm{api.NewAlarm(api.AlarmDrainStalled, api.Subject{Host: "host-b"}, "")}
		},
		server.BlockedByHealth: func(s *site, _ *api.View) { s.hangs = true },
	} {
		synctest.Test(t, func(t *testing.T) {
			s := start(t, Settings{Device: sampleDevice(), DrainClients: []string{"192.0.2.7"}})
			c := s.dial()
			if err := c.Operate(drainB, true, 20*time.Second); !errors.Is(err, mmstest.ErrTimeout) {
				t.Fatalf("Operate() = %v; want no termination while guests move", err)
			}
			s.change(func(v *api.View) { finishDrain(v, false) })
			if err := c.Termination(drainB, 20*time.Second); !errors.Is(err, mmstest.ErrTimeout) {
				t.Fatalf("Termination() = %v; want none while the site needs the server", err)
			}
			s.change(func(v *api.View) { end(s, v) })
			if err := c.Termination(drainB, time.Minute); !errors.Is(err, want) {
				t.Fatalf("Termination() = %v; want %v", err, want)
			}
			if want != nil {
				return
			}
			must(t, c.Operate(drainB, false, time.Second))
			if got := fmt.Sprint(s.requests); got != "[192.0.2.7 host-b draining 192.0.2.7 host-b in-service]" {
				t.Errorf("the daemon has received %s", got)
			}
		})
	}
}

func TestACommandThatNeverShowsInTheViewFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := start(t, Settings{Device: sampleDevice(), DrainClients: []string{"192.0.2.7"}})
		// The fake daemon changes only host-b.
		err := s.dial().Operate(domain+"/HostGGIO1$CO$SPCSO1", true, time.Minute)
		if !errors.Is(err, server.TimeLimitOver) {
			t.Errorf("Operate() = %v; want %v", err, server.TimeLimitOver)
		}
	})
}

func TestRefusedCommands(t *testing.T) {
	for _, c := range []struct {
		want   server.Cause
		client string
		on     bool
		set    func(*site)
	}{
		{server.NoAccessAuthority, "192.0.2.8", true, func(*site) {}},
		{server.PositionReached, "192.0.2.7", false, func(*site) {}},
		{server.BlockedByInterlocking, "192.0.2.7", true, func(s *site) { s.refusal = &api.Refusal{Code: "busy"} }},
		{server.BlockedByProcess, "192.0.2.7", true, func(s *site) { s.answer.Remaining = 1 }},
		{server.BlockedByHealth, "192.0.2.7", true, func(s *site) { s.hangs = true }},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := start(t, Settings{Device: sampleDevice(), DrainClients: []string{c.client}})
			s.change(func(*api.View) { c.set(s) })
			time.Sleep(2 * api.ViewLifetime)
			if err := s.dial().Operate(drainB, c.on, time.Second); !errors.Is(err, c.want) || s.requests != nil {
				t.Errorf("Operate() = %v after the requests %v; want %v", err, s.requests, c.want)
			}
		})
	}
}

func TestThereIsNoControlByDefault(t *testing.T) {
	d := sampleDevice()
	d.Drain = false
	c := start(t, Settings{Device: d}).dial()
	if v, err := c.Read(domain + "/HostGGIO2$CF$SPCSO1$ctlModel"); err != nil || v.Int != 0 {
		t.Errorf("ctlModel = %d, %v; want status-only", v.Int, err)
	}
	if err := c.Command(drainB, "SBOw", true); err == nil {
		t.Error("the server accepts a selection")
	}
}

// issue returns a certificate. Without an issuer, it is an authority.
func issue(t *testing.T, name string, issuer *tls.Certificate) *tls.Certificate {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(t, err)
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, NotAfter: time.Now().Add(time.Hour), BasicConstraintsValid: true,
		IsCA: issuer == nil, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign | x509.KeyUsageDigitalSignature,
	}
	if issuer == nil {
		issuer = &tls.Certificate{Leaf: template, PrivateKey: key}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, issuer.Leaf, key.Public(), issuer.PrivateKey)
	must(t, err)
	leaf, err := x509.ParseCertificate(der)
	must(t, err)
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}
}

func encodePEM(kind string, der []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
}

func TestTLSAdmitsOnlyTheClientsOfTheAuthority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca, own := issue(t, "utility", nil), issue(t, "host-a", nil)
		revoked := issue(t, "gateway", ca)
		list, err := x509.CreateRevocationList(rand.Reader, &x509.RevocationList{
			Number: big.NewInt(1), RevokedCertificateEntries: []x509.RevocationListEntry{
				{SerialNumber: revoked.Leaf.SerialNumber, RevocationTime: time.Now()},
			},
		}, ca.Leaf, ca.PrivateKey.(*ecdsa.PrivateKey))
		must(t, err)
		key, err := x509.MarshalPKCS8PrivateKey(own.PrivateKey)
		must(t, err)
		settings := Settings{
			Device: sampleDevice(), DrainClients: []string{"gateway", "192.0.2.7"},
			Identity: frontend.Identity{
				CertPEM: encodePEM("CERTIFICATE", own.Leaf.Raw), KeyPEM: encodePEM("PRIVATE KEY", key),
			},
			ClientCA: encodePEM("CERTIFICATE", ca.Leaf.Raw) + encodePEM("X509 CRL", list),
		}
		s := start(t, settings)
		for name, c := range map[string]struct {
			certificate        *tls.Certificate
			associates, drains bool
		}{
			"listed":               {issue(t, "gateway", ca), true, true},
			"not listed":           {issue(t, "hmi", ca), true, false},
			"named as an address":  {issue(t, "192.0.2.7", ca), true, false},
			"revoked":              {revoked, false, false},
			"of another authority": {issue(t, "gateway", issue(t, "utility", nil)), false, false},
			"without certificate":  {&tls.Certificate{}, false, false},
		} {
			client, err := mmstest.Associate(tls.Client(s.connect(), &tls.Config{
				InsecureSkipVerify: true,
				GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
					return c.certificate, nil
				},
			}))
			if (err == nil) != c.associates {
				t.Errorf("a client that is %s: Associate() = %v", name, err)
			}
			if err == nil {
				if err := client.Command(drainB, "SBOw", true); errors.Is(err, server.NoAccessAuthority) == c.drains {
					t.Errorf("a client that is %s: SBOw = %v", name, err)
				}
				client.Close()
			}
		}
		if time.Sleep(2 * time.Minute); s.refused.Load() != 5 {
			t.Errorf("%d refusals were reported; want 3 handshakes and 2 commands", s.refused.Load())
		}
		if _, err := mmstest.Associate(s.connect()); err == nil {
			t.Error("the port for TLS serves a client without TLS")
		}
		for _, settings.ClientCA = range []string{"", "text", settings.ClientCA + settings.Identity.KeyPEM} {
			if _, err := settings.TLS(); err == nil {
				t.Errorf("TLS() accepts the authorities %.30q", settings.ClientCA)
			}
		}
		time.Sleep(time.Minute) // lets the server's connections time out
	})
}
