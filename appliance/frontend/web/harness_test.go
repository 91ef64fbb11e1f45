package web

import (
	"context"
	"crypto/pbkdf2"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"html"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/frontend"
	"bumpless/appliance/host/clock"
	"bumpless/appliance/identity/accounts"
	"bumpless/ha/plan"
)

const testPassword = "correct horse"

// harness is a web server in front of a Mux with real accounts and sessions. Each role has an account whose name is the
// role in lower case.
type harness struct {
	t        *testing.T
	mux      *api.Mux
	config   *config.Live
	accounts *accounts.Accounts
	server   *server
	url      string

	mu   sync.Mutex
	view *api.View
}

func newHarness(t *testing.T) *harness {
	site := config.Site{StateDir: t.TempDir()}
	for _, role := range api.GetStatus.Roles {
		if (api.Caller{Role: role}).IsUser() {
			site.Users = append(site.Users, testUser(t, role, testPassword))
		}
	}
	log := slog.New(slog.DiscardHandler)
	h := &harness{t: t, mux: api.NewMux(log), config: config.NewLive(site)}
	h.mux.SetConfig(h.config)
	h.accounts = accounts.New(h.config, log, func(string, int) {})
	h.accounts.Register(h.mux)
	h.server = newServer(t.Context(), frontend.Env[Settings]{
		Settings: Settings{Identity: testIdentity(t), Notice: []string{"Authorised use <only>."}},
		Views:    frontend.NewViews(),
		Log:      slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelError})),
		Conn:     func(token, origin string) api.Conn { return tokenConn{h.mux, token, origin} },
	})
	h.setView(sampleView())
	go h.repeatView()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	h.url = "https://" + l.Addr().String()
	done := make(chan error)
	go func() { done <- h.server.serve(l) }()
	t.Cleanup(func() {
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return h
}

// testUser returns an account whose password is quick to check.
func testUser(t *testing.T, role, password string) config.User {
	salt, encode := make([]byte, 16), base64.RawStdEncoding.EncodeToString
	key, err := pbkdf2.Key(sha256.New, password, salt, 1000, sha256.Size)
	if err != nil {
		t.Fatal(err)
	}
	return config.User{
		Name: strings.ToLower(role), Role: role,
		Password: fmt.Sprintf("pbkdf2-sha256:1000:%s:%s", encode(salt), encode(key)),
	}
}

// testIdentity returns the certificate of package httptest.
func testIdentity(t *testing.T) frontend.Identity {
	s := httptest.NewTLSServer(nil)
	defer s.Close()
	key, err := x509.MarshalPKCS8PrivateKey(s.TLS.Certificates[0].PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	return frontend.Identity{
		CertPEM: string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw})),
		KeyPEM:  string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})),
	}
}

// setView publishes a view. It stays fresh however long the test takes.
func (h *harness) setView(v api.View) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.view = &v
	h.server.views.Set(v)
}

// repeatView publishes the view again and again, as a daemon does.
func (h *harness) repeatView() {
	for clock.Pause(h.t.Context(), 200*time.Millisecond) {
		h.mu.Lock()
		if h.view != nil {
			h.server.views.Set(*h.view)
		}
		h.mu.Unlock()
	}
}

// browser is a client with cookies.
type browser struct {
	h      *harness
	client *http.Client
}

func (h *harness) newBrowser() *browser {
	jar, err := cookiejar.New(nil)
	if err != nil {
		h.t.Fatal(err)
	}
	transport := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, ForceAttemptHTTP2: true}
	h.t.Cleanup(transport.CloseIdleConnections)
	return &browser{h, &http.Client{Jar: jar, Transport: transport}}
}

// logIn returns a browser that is logged in with the account of a role.
func (h *harness) logIn(role string) *browser {
	h.t.Helper()
	b := h.newBrowser()
	b.post("/login", "name", strings.ToLower(role), "password", testPassword).want(http.StatusOK, "Log out")
	return b
}

// response is the last response after all redirects.
type response struct {
	t          *testing.T
	Status     int
	Path, Body string
	Header     http.Header
}

func (b *browser) get(path string) response {
	b.h.t.Helper()
	return b.do(b.request(http.MethodGet, path, ""))
}

// post sends a form. fields alternates names and values.
func (b *browser) post(path string, fields ...string) response {
	b.h.t.Helper()
	form := url.Values{}
	for i := 0; i < len(fields); i += 2 {
		form.Add(fields[i], fields[i+1])
	}
	return b.do(b.request(http.MethodPost, path, form.Encode()))
}

func (b *browser) request(method, path, form string) *http.Request {
	r, err := http.NewRequestWithContext(b.h.t.Context(), method, b.h.url+path, strings.NewReader(form))
	if err != nil {
		b.h.t.Fatal(err)
	}
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	return r
}

func (b *browser) do(r *http.Request) response {
	t := b.h.t
	t.Helper()
	resp, err := b.client.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return response{t, resp.StatusCode, resp.Request.URL.Path, string(body), resp.Header}
}

// want checks the status, and that the body or its visible text contains each of texts.
func (r response) want(status int, texts ...string) response {
	r.t.Helper()
	if r.Status != status {
		r.t.Fatalf("%s has the status %d; want %d\n%s", r.Path, r.Status, status, r.text())
	}
	for _, text := range texts {
		if !strings.Contains(r.Body, text) && !strings.Contains(r.text(), text) {
			r.t.Errorf("%s lacks %q:\n%s", r.Path, text, r.text())
		}
	}
	return r
}

// lacks checks that neither the body nor its visible text contains any of texts.
func (r response) lacks(texts ...string) response {
	r.t.Helper()
	for _, text := range texts {
		if strings.Contains(r.Body, text) || strings.Contains(r.text(), text) {
			r.t.Errorf("%s contains %q:\n%s", r.Path, text, r.text())
		}
	}
	return r
}

// text returns the body without its tags.
func (r response) text() string {
	return strings.Join(strings.Fields(html.UnescapeString(tags.ReplaceAllString(r.Body, ""))), " ")
}

var tags = regexp.MustCompile(`(?s)<svg class="symbol.*?</svg>|<[^>]*>`)

// tokenConn authenticates each request as the daemon does.
type tokenConn struct {
	mux           *api.Mux
	token, origin string
}

func (c tokenConn) Call(ctx context.Context, r *api.Route, request []byte) ([]byte, error) {
	user, err := c.mux.AuthenticateWeb(c.token, r)
	if err != nil {
		return nil, err
	}
	return c.mux.As(user).From(c.origin).Call(ctx, r, request)
}

func (c tokenConn) Watch(ctx context.Context, r *api.Route, request []byte, onLine func([]byte) error) error {
	user, err := c.mux.AuthenticateWeb(c.token, r)
	if err != nil {
		return err
	}
	return c.mux.As(user).From(c.origin).Watch(ctx, r, request, onLine)
}

func (c tokenConn) Open(ctx context.Context, r *api.Route, request []byte) (io.ReadWriteCloser, error) {
	user, err := c.mux.AuthenticateWeb(c.token, r)
	if err != nil {
		return nil, err
	}
	return c.mux.As(user).From(c.origin).Open(ctx, r, request)
}

// sampleView returns a healthy site with two servers, a witness, the bay line1, and a guest hmi with a replica.
func sampleView() api.View {
	v := api.View{Release: "1.2.3", Status: api.Status{
		Site: "north", Host: "host-a", Leader: "host-a", AtMs: time.Now().UnixMilli(),
		Redundancy: api.Redundancy{Redundant: true},
		Groups: []api.GroupStatus{
			{Name: "line1", State: api.GroupProtected, Able: 2, Members: 2, Guests: []string{"main1", "main2"}},
		},
		IfLost: []plan.Loss{
			{Host: "host-a", Tolerated: true, Guests: []plan.Fate{
				{Guest: "main1", Verdict: plan.Covered, Partner: "main2"},
			}},
			{Host: "host-b", Tolerated: true, Guests: []plan.Fate{
				{Guest: "hmi", Verdict: plan.Restarts, Host: "host-a", WithinS: 11},
				{Guest: "main2", Verdict: plan.Covered, Partner: "main1"},
			}},
		},
	}}
	up := api.PathStatus{Up: true, LastContactS: new(0.1)}
	for _, name := range []string{"host-a", "host-b"} {
		v.Hosts = append(v.Hosts, api.HostStatus{
			Name: name, Role: "server", Service: "in-service", Votes: true, LastContactS: new(0.1), Health: "ok",
			MemoryMiB: 28 << 10, FreeMemoryMiB: 14 << 10,
		})
	}
	v.Hosts = append(v.Hosts, api.HostStatus{Name: "witness", Role: "witness", Service: "in-service", Votes: true})
	v.Paths = []api.HostPaths{
		{Host: "host-b", Paths: []api.PathStatus{up, up}}, {Host: "witness", Paths: []api.PathStatus{up, up}},
	}
	guest := func(name, host, group string) api.Guest {
		return api.Guest{
			Name: name, WantRunning: true, Owner: host, MayRun: []string{host}, MemoryMiB: 2048, BudgetMs: 300,
			Group: group, Failover: "auto", Condition: api.ConditionAble,
		}
	}
	v.Guests = []api.Guest{
		guest("hmi", "host-b", ""), guest("main1", "host-a", "line1"), guest("main2", "host-b", "line1"),
	}
	v.Guests[0].Replica, v.Guests[0].WantsReplica = &api.Replica{Host: "host-a", InSync: true}, true
	return v
}
