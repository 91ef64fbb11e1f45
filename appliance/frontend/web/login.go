package web

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"
	"strings"
	"time"

	"bumpless/appliance/api"
)

// The prefix __Host- makes browsers accept a cookie only from this host, and only over HTTPS.
const (
	sessionCookie = "__Host-session"
	resultCookie  = "__Host-result"
)

const (
	maxLoginForm = 4 << 10
	maxToken     = 128
	// sessionCheckInterval is the interval at which a long request checks that its session still exists.
	sessionCheckInterval = 2 * time.Second
)

func init() {
	addRoute("POST /logout", func(w http.ResponseWriter, r *request) error {
		if _, err := api.WebLogOut.Call(r.Context(), r.Conn, api.WebToken{Token: r.token}); err != nil {
			return err
		}
		setCookie(w, sessionCookie, "")
		http.Redirect(w, r.Request, "/login", http.StatusSeeOther)
		return nil
	})
}

// setCookie sets a cookie that lasts until the browser is closed. An empty value deletes the cookie.
func setCookie(w http.ResponseWriter, name, value string) {
	c := &http.Cookie{
		Name: name, Value: value, Path: "/", Secure: true, HttpOnly: true, SameSite: http.SameSiteStrictMode,
	}
	if value == "" {
		c.MaxAge = -1
	}
	http.SetCookie(w, c)
}

func sessionEnded(err error) bool {
	refusal, ok := errors.AsType[*api.Refusal](err)
	return ok && refusal.Code == api.SessionEnded
}

// loggedIn returns a handler that calls handle for a user with a session, and sends other clients to the login page.
func (s *server) loggedIn(handle func(http.ResponseWriter, *request) error) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, hr *http.Request) {
		cookie, err := hr.Cookie(sessionCookie)
		if err != nil || cookie.Value == "" || len(cookie.Value) > maxToken {
			askForLogin(w, hr)
			return
		}
		r := &request{Request: hr, Settings: s.settings, server: s, token: cookie.Value, cache: map[string]cacheEntry{}}
		if !s.limits.admit(r.token, sourceOf(hr.RemoteAddr)) {
			tooMany(w)
			return
		}
		r.Conn = s.conn(r.token, hr.RemoteAddr)
		// A page that only stays open must not keep its session alive.
		check := api.WebCheck{WebToken: api.WebToken{Token: r.token}, Active: !wantsEvents(hr)}
		switch r.User, err = api.CheckWebSession.Call(hr.Context(), r.Conn, check); {
		case sessionEnded(err):
			s.limits.noteToken(r.token, "")
			askForLogin(w, hr)
			return
		case err != nil:
			s.renderLogin(w, http.StatusServiceUnavailable, loginForm{Error: noDaemon})
			return
		}
		s.limits.noteToken(r.token, r.User.Name)
		s.connections.trust(hr.Context())
		r.setView(s.views.Current())
		if err := handle(w, r); err != nil {
			r.showError(w, err)
		}
	})
}

const noDaemon = "This host's daemon does not respond. Try again, or open the page of another host."

func askForLogin(w http.ResponseWriter, r *http.Request) {
	switch {
	case wantsEvents(r):
		http.Error(w, "Log in first.", http.StatusUnauthorized)
	case r.Method == http.MethodGet && r.URL.Path != "/":
		http.Redirect(w, r, "/login?next="+url.QueryEscape(localPath(r.URL.RequestURI())), http.StatusSeeOther)
	default:
		http.Redirect(w, r, "/login", http.StatusSeeOther)
	}
}

// keepOpen lifts the time limits of a request, and counts it as a stream. The request's context then ends with the
// user's session. The caller must call the returned function.
func (r *request) keepOpen(w http.ResponseWriter) context.CancelFunc {
	setDeadlines(w, 0, 0)
	ctx, end := context.WithCancel(r.Context())
	r.Request = r.WithContext(ctx)
	r.server.streams.add(ctx, r.User.Name, end)
	go func() {
		tick := time.NewTicker(sessionCheckInterval)
		defer tick.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
			}
			// If the daemon does not respond, the page stays open and shows that its data is old.
			_, err := api.CheckWebSession.Call(ctx, r.Conn, api.WebCheck{WebToken: api.WebToken{Token: r.token}})
			if sessionEnded(err) {
				end()
			}
		}
	}()
	return end
}

// localPath returns target if it is a path on this server, and otherwise "/".
func localPath(target string) string {
	unsafe := func(r rune) bool { return r <= ' ' || r == '\\' || r > '~' }
	if len(target) > 1024 || !strings.HasPrefix(target, "/") || strings.HasPrefix(target, "//") ||
		strings.ContainsFunc(target, unsafe) {
		return "/"
	}
	return target
}

// loginForm is the data of the login page. It must reveal nothing about the site but the notice.
type loginForm struct {
	Notice            []string
	Next, Link, Error string
}

// showLogin shows the form. A login link also needs a click, so that its user sees the notice, and so that a preview
// of the link does not use it up.
func (s *server) showLogin(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	s.renderLogin(w, http.StatusOK, loginForm{Next: query.Get("next"), Link: query.Get("link")})
}

func (s *server) renderLogin(w http.ResponseWriter, status int, form loginForm) {
	form.Notice, form.Next = s.settings.Notice, localPath(form.Next)
	s.write(w, status, "login", "login", form)
}

func (s *server) logIn(w http.ResponseWriter, r *http.Request) {
	r.Body = http.MaxBytesReader(w, r.Body, maxLoginForm)
	if err := r.ParseForm(); err != nil {
		s.renderLogin(w, http.StatusBadRequest, loginForm{Error: "The form is too large or incomplete."})
		return
	}
	form, source := loginForm{Next: r.PostForm.Get("next")}, sourceOf(r.RemoteAddr)
	credentials := api.WebCredentials{
		Credentials: api.Credentials{Name: r.PostForm.Get("name"), Password: r.PostForm.Get("password")},
		Link:        r.PostForm.Get("link"),
	}
	limit := passwordRate
	if credentials.Link != "" {
		limit = linkRate
	}
	if !s.limits.take(limit, source) {
		form.Error = "Too many failed logins from your address. Wait a few seconds and try again."
		w.Header().Set("Retry-After", "5")
		s.renderLogin(w, http.StatusTooManyRequests, form)
		return
	}
	session, err := s.sendLogin(r, credentials)
	if refusal, refused := errors.AsType[*api.Refusal](err); refused {
		form.Error = refusal.Text
		s.renderLogin(w, http.StatusForbidden, form)
		return
	} else if err != nil {
		form.Error = "This host's daemon is busy or does not respond. Try again, " +
			"or use a link from `bumpless site web`."
		s.renderLogin(w, http.StatusServiceUnavailable, form)
		return
	}
	s.limits.refund(limit, source)
	s.limits.noteToken(session.Token, cmp.Or(credentials.Name, session.Token))
	setCookie(w, sessionCookie, session.Token)
	redirect(w, cmp.Or(form.Next, "/"))
}

func (s *server) sendLogin(r *http.Request, c api.WebCredentials) (api.WebToken, error) {
	ctx, cancel := context.WithTimeout(r.Context(), api.CallTimeout)
	defer cancel()
	if c.Link == "" {
		select {
		case s.passwordTurns <- struct{}{}:
			defer func() { <-s.passwordTurns }()
		case <-ctx.Done():
			return api.WebToken{}, ctx.Err()
		}
	}
	// The daemon finishes a login whose client has left, so the turn must last until the daemon responds.
	ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), api.CallTimeout)
	defer cancel()
	return api.WebLogIn.Call(ctx, s.conn(api.WebNoUser, r.RemoteAddr), c)
}

// redirect sends the browser to a path on this server. Unlike http.Redirect, it does not rewrite the checked path.
func redirect(w http.ResponseWriter, path string) {
	w.Header().Set("Location", localPath(path))
	w.WriteHeader(http.StatusSeeOther)
}
