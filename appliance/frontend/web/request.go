package web

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/frontend"
)

// routes holds the handlers by their http.ServeMux pattern. It does not change after package initialisation.
var routes = map[string]func(http.ResponseWriter, *request) error{}

func addRoute(pattern string, handle func(http.ResponseWriter, *request) error) {
	if routes[pattern] != nil {
		panic("web: two handlers for " + pattern)
	}
	routes[pattern] = handle
}

// addRaw registers a handler that writes its own response, such as a download or a WebSocket. Its request has no limit
// of size or time, and its context ends with the user's session. If it returns an error, it must not have written.
func addRaw(pattern string, handle func(http.ResponseWriter, *request) error) {
	addRoute(pattern, func(w http.ResponseWriter, r *request) error {
		defer r.keepOpen(w)()
		return handle(w, r)
	})
}

// request is an HTTP request of a logged-in user.
type request struct {
	*http.Request
	// Conn sends requests to the daemon in the user's name.
	Conn api.Conn
	User api.Caller
	// View is the newest view of the site, and is never nil. Unless Fresh is true, it may be out of date.
	View     *api.View
	Fresh    bool
	Settings Settings

	server *server
	token  string
	cache  map[string]cacheEntry
	// followed is the last value that the page's Follow function has published.
	followed any
}

func (r *request) setView(s frontend.Snapshot) {
	r.View, r.Fresh = cmp.Or(s.View, &api.View{}), s.Fresh
}

// awaitView waits briefly for a view that shows the effect of a request, so that the next page does not contradict it.
func (r *request) awaitView(shows func(*api.View) bool) {
	ctx, cancel := context.WithTimeout(r.Context(), api.ViewLifetime)
	defer cancel()
	for s, more := r.server.views.Current(), true; more && (s.View == nil || !shows(s.View)); {
		s, more = r.server.views.Next(ctx, s)
	}
}

type cacheEntry struct {
	value any
	err   error
	at    time.Time
}

// cached returns the result of load. While a page stays open, it calls load again only after maxAge.
func cached[T any](r *request, key string, maxAge time.Duration, load func() (T, error)) (T, error) {
	e, found := r.cache[key]
	if !found || time.Since(e.at) >= maxAge {
		e.value, e.err = load()
		e.at = time.Now()
		r.cache[key] = e
	}
	value, _ := e.value.(T) // the zero value if T is an interface and load has returned nil
	return value, e.err
}

// failure is an error with an HTTP status.
type failure struct {
	status int
	text   string
}

func (f *failure) Error() string { return f.text }

func badRequest(format string, args ...any) error {
	return &failure{http.StatusBadRequest, fmt.Sprintf(format, args...)}
}

func notFound(format string, args ...any) error {
	return &failure{http.StatusNotFound, fmt.Sprintf(format, args...)}
}

// problem is the data of the page that shows an error.
type problem struct {
	Status            int
	Title, Text, Code string
	Back              string
}

func problemOf(err error) problem {
	if f, ok := errors.AsType[*failure](err); ok {
		title := "The request is not valid"
		if f.status == http.StatusNotFound {
			title = "Not found"
		}
		return problem{Status: f.status, Title: title, Text: f.text}
	}
	if refusal, ok := errors.AsType[*api.Refusal](err); ok {
		p := problem{
			Status: http.StatusConflict, Title: "The request was refused", Text: refusal.Text, Code: refusal.Code,
		}
		if refusal.Code == "permission-denied" {
			p.Status, p.Title = http.StatusForbidden, "Your role does not allow this"
		}
		return p
	}
	return problem{Status: http.StatusBadGateway, Title: "The request failed", Text: api.ErrorText(err)}
}

func (r *request) showError(w http.ResponseWriter, err error) {
	p := problemOf(err)
	p.Back = r.referrer()
	r.render(w, p.Status, page{Template: "problem"}, p)
}
