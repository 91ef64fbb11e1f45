package rpc

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/identity/pki"
	"bumpless/migrate/link"
)

// fake records each request with its caller.
type fake struct {
	mu    sync.Mutex
	asked []string
}

func (f *fake) note(name string, by api.Caller) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.asked = append(f.asked, name+" by "+by.Name+" "+by.Role)
}

func (f *fake) all() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.asked)
}

// mux has the handlers that the tests need: at least one for each kind of request and each option of a route.
func (f *fake) mux(log *slog.Logger) *api.Mux {
	mux := api.NewMux(log)
	answers(f, mux, api.Drain, api.Accepted{})
	answers(f, mux, api.ConfirmOff, api.Accepted{})
	answers(f, mux, api.AddNote, api.Accepted{})
	answers(f, mux, api.ListRecords, nil)
	answers(f, mux, api.PeerMissedRecords, nil)
	answers(f, mux, api.PeerLease, api.LeaseAnswer{Granted: true})
	answers(f, mux, api.PeerCommit, api.CommitAnswer{Running: true})
	answers(f, mux, api.PeerPing, api.Pong{})
	api.Handle(mux, api.GetStatus,
		api.IgnoreRequest(func(context.Context) (api.Status, error) { return api.Status{Site: "north"}, nil }))
	api.Handle(mux, api.Move, func(_ context.Context, by api.Caller, r api.MoveRequest) (api.Accepted, error) {
		f.note(api.Move.Name, by)
		return api.Accepted{Operation: r.Guest + "-1"}, problemOf(r.Guest)
	})
	api.Handle(mux, api.WatchOperation, progress)
	api.Handle(mux, api.PeerProgress, progress)
	api.Handle(mux, api.PeerOpenReplica,
		func(_ context.Context, _ api.Caller, r api.ReplicaRequest) (func(io.ReadWriteCloser), error) {
			return echo(r.Guest)
		})
	api.Handle(mux, api.OpenScreen,
		func(_ context.Context, _ api.Caller, r api.GuestNameRequest) (func(io.ReadWriteCloser), error) {
			return echo(r.Guest)
		})
	return mux
}

func answers[In, Out any](f *fake, mux *api.Mux, e api.Endpoint[In, Out], out Out) {
	api.Handle(mux, e, func(_ context.Context, by api.Caller, _ In) (Out, error) {
		f.note(e.Name, by)
		return out, nil
	})
}

func problemOf(name string) error {
	switch name {
	case "none":
		return &api.Refusal{Code: "not-found", Text: "no guest none"}
	case "broken":
		return errors.New("the disk is full")
	}
	return nil
}

// progress is a fake handler that streams lines. r.ID selects an error after the first line, or with the suffix
// " at once" before it.
func progress(ctx context.Context, _ api.Caller, r api.OperationRequest, send func(api.Progress)) error {
	if id, early := strings.CutSuffix(r.ID, " at once"); early {
		return problemOf(id)
	}
	send(api.Progress{Phase: "stream", Pass: &api.Pass{Number: 1}})
	if err := problemOf(r.ID); err != nil {
		return err
	}
	if r.ID == "endless" {
		<-ctx.Done()
		return nil
	}
	send(api.Progress{Phase: "finished", Outcome: "moved", Final: true})
	return nil
}

// site is a server on loopback with the certificates of a site.
type site struct {
	t      *testing.T
	pki    string
	port   int
	fake   *fake
	server *Server
	log    logged

	clock   atomic.Pointer[time.Time] // the server's clock; nil means real time
	revoked atomic.Pointer[string]    // serial number of the revoked certificate
}

func newSite(t *testing.T) *site {
	t.Helper()
	s := &site{t: t, pki: t.TempDir(), fake: &fake{}}
	a, err := pki.Init(s.pki, "north")
	if err != nil {
		t.Fatal(err)
	}
	for _, host := range []string{"host-a", "host-b"} {
		if err := a.Host(host, net.IPv4(127, 0, 0, 1)); err != nil {
			t.Fatal(err)
		}
	}
	for _, role := range pki.Roles {
		if err := a.Operator(strings.ToLower(role), role); err != nil {
			t.Fatal(err)
		}
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s.port = l.Addr().(*net.TCPAddr).Port
	log := slog.New(slog.NewTextHandler(&s.log, nil))
	server := NewServer("host-a", s.fake.mux(log), log)
	s.server = server
	server.now = func() time.Time {
		if at := s.clock.Load(); at != nil {
			return *at
		}
		return time.Now()
	}
	server.SetIdentify(func(c *x509.Certificate) (api.Caller, error) {
		if revoked := s.revoked.Load(); revoked != nil && *revoked == link.Serial(c.SerialNumber) {
			return api.Caller{}, &api.Refusal{Code: api.InvalidCertificate, Text: "the certificate is revoked"}
		}
		return bySubject(c)
	})
	done := make(chan error, 1)
	go func() { done <- server.Serve(l, s.tls(s.pki, "host-a")) }()
	t.Cleanup(func() {
		server.Close()
		if err := <-done; err != nil {
			t.Errorf("Serve() = %v; want nil after Close", err)
		}
	})
	return s
}

func (s *site) tls(dir, name string) *tls.Config {
	s.t.Helper()
	f := func(end string) string { return filepath.Join(dir, end) }
	c, err := link.Files{Cert: f(name + ".crt"), Key: f(name + ".key"), CA: f("ca.crt")}.Load()
	if err != nil {
		s.t.Fatal(err)
	}
	return c
}

func (s *site) client(name string) *Client {
	return NewClient("host-a", []string{"127.0.0.1"}, s.port, s.tls(s.pki, name))
}

var discard = slog.New(slog.DiscardHandler)

// try sends an empty request, and returns nil if it was allowed.
func (c *Client) try(route *api.Route) error {
	_, err := c.Call(context.Background(), route, []byte("{}"))
	return err
}

func TestCertificateRoleMustMatchRoute(t *testing.T) {
	s := newSite(t)
	callers := map[string]*Client{api.ServerRole: s.client("host-b")}
	for _, role := range pki.Roles {
		callers[role] = s.client(strings.ToLower(role))
	}
	for _, route := range api.Routes() {
		if handled, _ := s.server.mux.Lookup(route.Name); handled == nil {
			continue
		}
		for role, c := range callers {
			err := c.try(route)
			var r *api.Refusal
			forbidden := errors.As(err, &r) && r.Code == "permission-denied"
			if want := !slices.Contains(route.Roles, role); forbidden != want {
				t.Errorf("%s as %s = %v; want refused = %v", route.Name, role, err, want)
			}
			if forbidden && !strings.Contains(r.Text, fmt.Sprint(route.Roles)) {
				t.Errorf("%s as %s = %q; want the roles %v named", route.Name, role, r.Text, route.Roles)
			}
		}
	}
}

func TestCertificateIdentifiesCaller(t *testing.T) {
	s := newSite(t)
	for _, tt := range []struct {
		who   string
		route *api.Route
	}{
		{"operator", api.Move.Route},
		{"host-b", api.PeerLease.Route},
		{"host-a", api.PeerCommit.Route},
		{"engineer", api.ConfirmOff.Route},
	} {
		if err := s.client(tt.who).try(tt.route); err != nil {
			t.Fatal(err)
		}
	}
	impostor := s.client("operator")
	impostor.paths[0].header = map[string][]string{callerHeader: {"name=eva&role=ENGINEER"}}
	var r *api.Refusal
	if err := impostor.try(api.Move.Route); !errors.As(err, &r) || r.Code != "permission-denied" {
		t.Errorf("a request over TLS for another user = %v; want it refused", err)
	}
	if got, want := s.fake.all(), []string{"guest/move by operator OPERATOR", "peer/lease by host-b SERVER",
		"peer/commit-move by host-a SERVER",
		"host/confirm-off by engineer ENGINEER"}; !slices.Equal(got, want) {
		t.Errorf("the handlers saw %q; want %q", got, want)
	}
}

func TestRefusalDiffersFromFailure(t *testing.T) {
	s := newSite(t)
	c := s.client("operator")
	_, err := api.Move.Call(context.Background(), c, api.MoveRequest{Guest: "none"})
	var r *api.Refusal
	if !errors.As(err, &r) || r.Code != "not-found" || r.Text != "no guest none" {
		t.Errorf("Move(none) = %v; want the refusal", err)
	}
	_, err = api.Move.Call(context.Background(), c, api.MoveRequest{Guest: "broken"})
	if errors.As(err, &r) && r.Code != "not-found" || err == nil || !strings.Contains(err.Error(), "the disk is full") {
		t.Errorf("Move(broken) = %v; want a failure with its cause", err)
	}
}

func TestWatchDeliversEveryLine(t *testing.T) {
	s := newSite(t)
	var phases []string
	err := api.WatchOperation.Call(context.Background(), s.client("viewer"), api.OperationRequest{ID: "main1-1"},
		func(p api.Progress) { phases = append(phases, p.Phase) })
	if want := []string{"stream", "finished"}; err != nil || !slices.Equal(phases, want) {
		t.Errorf("Progress() reported %q, %v; want %q", phases, err, want)
	}
}

func TestAWatchReturnsTheErrorOfItsHandler(t *testing.T) {
	c := newSite(t).client("viewer")
	for _, tt := range []struct {
		request    api.OperationRequest
		lines      int
		code, text string
	}{
		{api.OperationRequest{ID: "none at once"}, 0, "not-found", "no guest none"},
		{api.OperationRequest{ID: "broken at once"}, 0, "", "the disk is full"},
		{api.OperationRequest{ID: "none"}, 1, "not-found", "no guest none"},
		{api.OperationRequest{ID: "broken"}, 1, "", "the disk is full"},
	} {
		lines, refusal := 0, &api.Refusal{}
		err := api.WatchOperation.Call(t.Context(), c, tt.request, func(api.Progress) { lines++ })
		errors.As(err, &refusal)
		if err == nil || lines != tt.lines || refusal.Code != tt.code || !strings.Contains(err.Error(), tt.text) {
			t.Errorf("Call(%+v) = %v after %d lines; want %q with the code %q after %d", tt.request, err, lines,
				tt.text, tt.code, tt.lines)
		}
	}
}

func TestAWatchThatIsCutOffIsAnError(t *testing.T) {
	s := newSite(t)
	err := api.WatchOperation.Call(t.Context(), s.client("viewer"), api.OperationRequest{ID: "endless"},
		func(api.Progress) { s.server.Close() })
	if err == nil {
		t.Error("Call() = nil after the server closed; want an error")
	}
}

// raw posts body with a plain HTTP client, as a third-party program would.
func (s *site) raw(name string, body io.Reader) (*http.Response, string, error) {
	config := s.tls(s.pki, "operator")
	config.ServerName = "host-a"
	c := &http.Client{
		Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true},
		Timeout:   10 * time.Second,
	}
	r, err := http.NewRequest(http.MethodPost, fmt.Sprintf("https://127.0.0.1:%d/v1/%s", s.port, name), body)
	if err != nil {
		return nil, "", err
	}
	r.ContentLength = -1 // chunked: the server does not learn the size in advance
	answer, err := c.Do(r)
	if err != nil {
		return nil, "", err
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	return answer, string(text), err
}

func TestMalformedRequestIsRejected(t *testing.T) {
	s := newSite(t)
	for _, c := range []struct {
		what, name, body string
		status           int
		want             string
	}{
		{"unknown field", "guest/move", `{"guest":"main1","to":"host-b","rehearse":true}`, 400,
			`unknown field \"rehearse\"`},
		{"wrong field type", "guest/move", `{"guest":7}`, 400, "malformed"},
		{"no JSON", "guest/move", `guest=main1`, 400, "malformed"},
		{"nothing", "guest/move", ``, 400, "malformed"},
		{"cut off", "guest/move", `{"guest":"main1","to":"ho`, 400, "malformed"},
		{"two requests", "host/drain", `{"host":"host-a"}{"host":"host-b"}`, 400, "malformed"},
		{"oversized", "guest/move", `{"guest":"` + strings.Repeat("x", 2*maxBody) + `"}`, 400, "longer than 1 MiB"},
		{"oversized blanks", "host/drain", `{"host":"host-a"}` + strings.Repeat(" ", 2*maxBody), 400,
			"longer than 1 MiB"},
		{"unknown endpoint", "format", `{}`, 404, ""},
	} {
		answer, text, err := s.raw(c.name, strings.NewReader(c.body))
		if err != nil || answer.StatusCode != c.status || !strings.Contains(text, c.want) {
			t.Errorf("%s: %v, %v, %s; want %d with %q", c.what, answer, err, text, c.status, c.want)
		}
	}
	if asked := s.fake.all(); len(asked) > 0 {
		t.Errorf("the backend saw %q; want nothing", asked)
	}
}

func TestUntrustedPeersAreRejected(t *testing.T) {
	s := newSite(t)
	other := t.TempDir()
	a, err := pki.Init(other, "north")
	if err != nil {
		t.Fatal(err)
	}
	if err := a.Operator("engineer", "ENGINEER"); err != nil {
		t.Fatal(err)
	}
	stranger := s.tls(other, "engineer")
	stranger.VerifyConnection = nil // skip client-side checks, so that only the server can reject
	anonymous := &tls.Config{MinVersion: tls.VersionTLS13, RootCAs: s.tls(s.pki, "operator").RootCAs}
	old := s.tls(s.pki, "operator")
	old.MinVersion, old.MaxVersion = tls.VersionTLS12, tls.VersionTLS12
	for what, config := range map[string]*tls.Config{
		"another CA":     stranger,
		"no certificate": anonymous,
		"TLS 1.2":        old,
	} {
		if err := NewClient("host-a", []string{"127.0.0.1"}, s.port, config).try(api.GetStatus.Route); err == nil {
			t.Errorf("%s: the status request succeeded; want it refused", what)
		}
	}
	err = NewClient("host-b", []string{"127.0.0.1"}, s.port, s.tls(s.pki, "operator")).try(api.GetStatus.Route)
	if err == nil {
		t.Error("a client for host-b accepted the certificate of host-a")
	}
	// A user's certificate must not work as a host certificate, because its key is stored on a laptop.
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := NewServer("host-a", s.fake.mux(discard), discard)
	go server.Serve(l, s.tls(s.pki, "engineer"))
	defer server.Close()
	err = NewClient("engineer", []string{"127.0.0.1"}, l.Addr().(*net.TCPAddr).Port,
		s.tls(s.pki, "operator")).try(api.GetStatus.Route)
	if err == nil {
		t.Error("a client accepted an engineer's certificate as a host certificate")
	}
}

func TestRootIsEngineerAtSocket(t *testing.T) {
	f := &fake{}
	path := filepath.Join(t.TempDir(), "api.sock")
	l, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	server := NewServer("host-a", f.mux(discard), discard)
	go server.Serve(l, nil)
	defer server.Close()
	if _, err := api.Drain.Call(context.Background(), NewLocalClient(path),
		api.HostRequest{Host: "host-a"}); err != nil {
		t.Fatal(err)
	}
	if err := NewLocalClient(path).try(api.PeerLease.Route); err == nil {
		t.Error("a lease request over the unix socket succeeded; want it allowed for hosts only")
	}
	if got, want := f.all(), []string{"host/drain by " + userName(uint32(os.Getuid())) + "@host-a ENGINEER"}; !slices.Equal(got, want) {
		t.Errorf("the backend saw %q; want %q", got, want)
	}
}

func TestRootMayActForAnotherUser(t *testing.T) {
	f := &fake{}
	path := filepath.Join(t.TempDir(), "api.sock")
	l, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	server := NewServer("host-a", f.mux(discard), discard)
	go server.Serve(l, nil)
	defer server.Close()
	for _, tt := range []struct {
		user    api.Caller
		route   *api.Route
		allowed bool
	}{
		{api.Caller{Name: "olga o&o@host-a", Role: api.Operator}, api.Drain.Route, true},
		{api.Caller{Name: "olga@host-a", Role: api.Operator}, api.ConfirmOff.Route, false},
		{api.Caller{Name: "host-b", Role: api.ServerRole}, api.PeerLease.Route, false},
		{api.Caller{}, api.Drain.Route, false},
	} {
		if err := NewLocalClientAs(path, tt.user).try(tt.route); (err == nil) != tt.allowed {
			t.Errorf("%s as %+v = %v; want allowed = %v", tt.route.Name, tt.user, err, tt.allowed)
		}
	}
	if got, want := f.all(), []string{"host/drain by olga o&o@host-a OPERATOR"}; !slices.Equal(got, want) {
		t.Errorf("the handlers saw %q; want %q", got, want)
	}
}
