package web

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/frontend"
)

func TestNothingIsVisibleWithoutALogin(t *testing.T) {
	h := newHarness(t)
	wildcard := regexp.MustCompile(`\{[^}]*\}`)
	for pattern := range routes {
		method, path, _ := strings.Cut(wildcard.ReplaceAllString(strings.TrimSuffix(pattern, "{$}"), "hmi"), " ")
		for _, cookie := range []string{"", "guess", api.WebNoUser} {
			b := h.newBrowser()
			r := b.request(method, path, "")
			r.AddCookie(&http.Cookie{Name: sessionCookie, Value: cookie})
			h.server.limits.refund(guessRate, "127.0.0.1")
			h.server.limits.refund(allGuessesRate, "")
			got := b.do(r).want(http.StatusOK, "Authorised use &lt;only&gt;.").lacks("north", "host-a", "1.2.3")
			if b.client.CloseIdleConnections(); got.Path != "/login" {
				t.Errorf("%s with the token %q leads to %s; want /login", pattern, cookie, got.Path)
			}
		}
	}
}

func TestLoginAndLogout(t *testing.T) {
	h := newHarness(t)
	b := h.newBrowser()
	b.post("/login", "name", "operator", "password", "wrong").want(http.StatusForbidden, "password is wrong")
	page := b.post("/login", "name", "operator", "password", testPassword, "next", "//evil.example/")
	page.want(http.StatusOK, "operator · OPERATOR", "north")
	if got := page.Header.Get("Content-Security-Policy"); !strings.HasPrefix(got, "default-src 'none'") ||
		strings.Contains(got, "unsafe") {
		t.Errorf("Content-Security-Policy = %q; want a strict policy", got)
	}
	list := h.mux.Sessions(api.EndSessionsRequest{DryRun: true})
	if len(list) != 1 || list[0].User.Name != "operator" || !strings.HasPrefix(list[0].Origin, "127.0.0.1:") {
		t.Errorf("Sessions() = %+v; want the operator's session with the browser's address", list)
	}
	address, _ := url.Parse(h.url)
	stolen := b.client.Jar.Cookies(address)
	b.post("/logout").want(http.StatusOK, "Log in")
	b.client.Jar.SetCookies(address, stolen)
	b.get("/").lacks("north")
}

func TestALinkLogsInOnce(t *testing.T) {
	h := newHarness(t)
	secret := h.accounts.NewLink(api.Caller{Name: "eva", Role: api.Viewer}, func() bool { return true })
	b := h.newBrowser()
	b.get("/login?link="+secret).want(http.StatusOK, "Authorised use", secret)
	b.post("/login", "link", secret).want(http.StatusOK, "eva · VIEWER")
	h.newBrowser().post("/login", "link", secret).want(http.StatusForbidden, "already used")
}

func TestAnotherSiteCannotSendAForm(t *testing.T) {
	b := newHarness(t).logIn(api.Operator)
	for header, value := range map[string]string{"Sec-Fetch-Site": "same-site", "Origin": "https://evil.example"} {
		r := b.request(http.MethodPost, "/logout", "")
		r.Header.Set(header, value)
		b.do(r).want(http.StatusForbidden)
	}
	b.get("/").want(http.StatusOK, "Log out")
}

// events returns a function that reads the next event of a page, or returns false when the stream has ended.
func (b *browser) events(path string) func() (event, bool) {
	t := b.h.t
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	r := b.request(http.MethodGet, path, "").WithContext(ctx)
	r.Header.Set("Accept", "text/event-stream")
	resp, err := b.client.Do(r)
	if err != nil || resp.StatusCode != http.StatusOK || resp.ProtoMajor != 2 {
		t.Fatalf("GET %s = %v, %v; want an event stream over HTTP/2", path, resp, err)
	}
	lines := bufio.NewScanner(resp.Body)
	lines.Buffer(nil, 1<<20)
	return func() (e event, ok bool) {
		t.Helper()
		for lines.Scan() {
			if data, is := strings.CutPrefix(lines.Text(), "data: "); is {
				if err := json.Unmarshal([]byte(data), &e); err != nil {
					t.Fatal(err)
				}
				return e, true
			}
		}
		if ctx.Err() != nil {
			t.Fatalf("the expected event of %s has not arrived", path)
		}
		return e, false
	}
}

// awaitText reads events until the main part of the page contains text, and returns that part.
func (b *browser) awaitText(next func() (event, bool), text string) response {
	b.h.t.Helper()
	for {
		e, ok := next()
		if !ok {
			b.h.t.Fatalf("the stream has ended without %q", text)
		}
		if r := (response{t: b.h.t, Status: http.StatusOK, Body: e.Main}); strings.Contains(r.text(), text) {
			return r
		}
	}
}

func TestAnOpenPageEndsWithItsSession(t *testing.T) {
	for name, end := range map[string]func(*harness){
		"ended by an administrator": func(h *harness) { h.mux.Sessions(api.EndSessionsRequest{User: "viewer"}) },
		"new password": func(h *harness) {
			h.config.Set(&config.Snapshot{Site: config.Site{Users: []config.User{testUser(h.t, api.Viewer, "another")}}})
		},
		"idle": func(h *harness) {
			site := h.config.Current().Site
			site.Access.IdleTimeoutS = 3 // longer than sessionCheckInterval, whose checks must not count as use
			h.config.Set(&config.Snapshot{Site: site})
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := newHarness(t)
			b := h.logIn(api.Viewer)
			next := b.events("/")
			end(h)
			for open := true; open; {
				_, open = next()
			}
			b.get("/").lacks("north")
		})
	}
}

func TestAFloodFromTheUsersAddressDoesNotLockTheUserOut(t *testing.T) {
	h := newHarness(t)
	user := h.logIn(api.Operator)
	next := user.events("/")
	limited := func(send func() response) bool {
		for range 2000 {
			if send().Status == http.StatusTooManyRequests {
				return true
			}
		}
		return false
	}
	stranger := h.newBrowser()
	if !limited(func() response { return stranger.post("/login", "name", "viewer", "password", "guess") }) {
		t.Error("wrong passwords are not limited")
	}
	stranger.post("/login", "name", strings.Repeat("a", maxLoginForm)).want(http.StatusBadRequest)
	for range guessRate.burst * 2 {
		h.server.limits.admit("guess", "127.0.0.1")
	}
	for range 2 * maxConnections {
		c, err := tls.Dial("tcp", strings.TrimPrefix(h.url, "https://"), &tls.Config{InsecureSkipVerify: true})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
	}
	h.server.connections.mu.Lock()
	open := len(h.server.connections.open)
	h.server.connections.mu.Unlock()
	if open > maxConnections {
		t.Errorf("%d connections are open; want at most %d", open, maxConnections)
	}
	v := sampleView()
	v.Site = "south"
	h.setView(v)
	for e := (event{}); !strings.Contains(e.Top, "south"); {
		var ok bool
		if e, ok = next(); !ok {
			t.Fatal("the flood has ended the user's event stream")
		}
	}
	user.get("/").want(http.StatusOK, "south")
}

func TestTheUserWithTheMostStreamsLosesOne(t *testing.T) {
	var ss streams
	var ended []string
	add := func(user string, n int) {
		ss.add(t.Context(), user, func() { ended = append(ended, fmt.Sprint(user, n)) })
	}
	add("eva", 0)
	for n := range maxStreams {
		add("mallory", n)
	}
	add("eva", 1)
	if want := []string{"mallory0", "mallory1"}; !slices.Equal(ended, want) {
		t.Errorf("the streams %v have ended; want %v", ended, want)
	}
}

func FuzzLocalPath(f *testing.F) {
	for _, seed := range []string{"/alarms?a=b#c", "//evil.example", `/\evil.example`, "/\t/evil.example", "https://a"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, target string) {
		// A browser drops tabs and line breaks, and reads a backslash as a slash.
		got := strings.NewReplacer("\t", "", "\n", "", "\r", "", `\`, "/").Replace(localPath(target))
		if !strings.HasPrefix(got, "/") || strings.HasPrefix(got, "//") {
			t.Errorf("localPath(%q) leads to %q; want a path on this server", target, got)
		}
	})
}

func TestWaitingPasswordsOccupyFewConnectionsAndDoNotDelayALink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mux := api.NewMux(slog.New(slog.DiscardHandler))
		var waiting atomic.Int32
		api.Handle(mux, api.WebLogIn,
			func(ctx context.Context, _ api.Caller, c api.WebCredentials) (api.WebToken, error) {
				if c.Link == "" {
					waiting.Add(1)
					<-ctx.Done()
				}
				return api.WebToken{}, nil
			})
		s := newServer(t.Context(), frontend.Env[Settings]{
			Conn: func(string, string) api.Conn { return mux.As(api.Anonymous) },
		})
		r := (&http.Request{}).WithContext(t.Context())
		for range 200 {
			go s.sendLogin(r, api.WebCredentials{})
		}
		synctest.Wait()
		began := time.Now()
		_, err := s.sendLogin(r, api.WebCredentials{Link: "a"})
		if err != nil || time.Since(began) > 0 || waiting.Load() > 2 {
			t.Errorf("a link takes %v and gives %v, with %d passwords in the daemon",
				time.Since(began), err, waiting.Load())
		}
		time.Sleep(2 * api.CallTimeout) // lets the waiting logins end
	})
}

func TestAbandonedLoginsKeepTheirTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mux := api.NewMux(slog.New(slog.DiscardHandler))
		var sent atomic.Int32
		api.Handle(mux, api.WebLogIn, func(ctx context.Context, _ api.Caller, _ api.WebCredentials) (api.WebToken, error) {
			sent.Add(1)
			<-ctx.Done()
			return api.WebToken{}, ctx.Err()
		})
		s := newServer(t.Context(), frontend.Env[Settings]{
			Conn: func(string, string) api.Conn { return mux.As(api.Anonymous) },
		})
		for range 200 {
			ctx, leave := context.WithCancel(t.Context())
			go s.sendLogin((&http.Request{}).WithContext(ctx), api.WebCredentials{})
			synctest.Wait()
			leave()
		}
		if got := int(sent.Load()); got > cap(s.passwordTurns) {
			t.Errorf("%d logins wait in the daemon; want at most %d", got, cap(s.passwordTurns))
		}
		time.Sleep(api.CallTimeout)
	})
}
