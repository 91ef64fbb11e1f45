package web

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"html"
	"net/http"
	"sync/atomic"
	"time"
)

const (
	// minEventGap bounds the work for one open page, and maxEventGap is the longest time without an event.
	minEventGap = 250 * time.Millisecond
	maxEventGap = time.Second
	// headerEvents is the event stream of pages that have no URL of their own, such as the result of a dry run.
	headerEvents = "/events"
)

func init() {
	addRoute("GET "+headerEvents, func(w http.ResponseWriter, r *request) error {
		r.sendEvents(w, page{Template: "problem"})
		return nil
	})
}

func wantsEvents(r *http.Request) bool {
	return r.Method == http.MethodGet && r.Header.Get("Accept") == "text/event-stream"
}

// event updates an open page. Parts that have not changed are left out.
type event struct {
	Fresh bool   `json:"fresh"`
	Top   string `json:"top"`
	Title string `json:"title,omitempty"`
	Main  string `json:"main,omitempty"`
}

// sendEvents keeps a page up to date until the browser leaves or the session ends.
func (r *request) sendEvents(w http.ResponseWriter, p page) {
	defer r.keepOpen(w)()
	ctx := r.Context()
	var followed atomic.Pointer[any]
	changed := make(chan struct{}, 1)
	notify := func() {
		select {
		case changed <- struct{}{}:
		default:
		}
	}
	if p.Follow != nil {
		own := *r // the loop below changes r
		go p.Follow(&own, func(value any) {
			followed.Store(&value)
			notify()
		})
	}
	go func() {
		for s, more := r.server.views.Current(), true; more; notify() {
			s, more = r.server.views.Next(ctx, s)
		}
	}()

	w.Header().Set("Content-Type", "text/event-stream")
	for shown := ""; ctx.Err() == nil; {
		r.setView(r.server.views.Current())
		if value := followed.Load(); value != nil {
			r.followed = *value
		}
		e, err := r.event(p)
		if err != nil {
			r.server.log.Error("cannot render a page", "template", p.Template, "error", err)
			return // the browser marks the page as out of date
		}
		if e.Main == shown {
			e.Main = ""
		} else {
			shown = e.Main
		}
		if ctx.Err() != nil || writeEvent(w, e) != nil {
			return
		}
		wait(ctx, minEventGap, nil)
		wait(ctx, maxEventGap-minEventGap, changed)
	}
}

// wait returns after d, when ctx ends, or when it receives from early.
func wait(ctx context.Context, d time.Duration, early <-chan struct{}) {
	select {
	case <-ctx.Done():
	case <-early:
	case <-time.After(d):
	}
}

func (r *request) event(p page) (event, error) {
	e, f := event{Fresh: r.Fresh}, r.frame(p, nil)
	var topErr, titleErr, mainErr error
	e.Top, topErr = execute(p.Template, "top", f)
	if !p.Live {
		return e, topErr
	}
	data, err := p.load(r)
	if f.Data = data; err != nil { // for example, the page's guest has been removed
		p.Template, f.Data = "problem", problemOf(err)
	}
	e.Title, titleErr = execute(p.Template, "full-title", f)
	e.Title = html.UnescapeString(e.Title)
	e.Main, mainErr = execute(p.Template, "main", f)
	return e, errors.Join(topErr, titleErr, mainErr)
}

func writeEvent(w http.ResponseWriter, e event) error {
	setDeadlines(w, 0, writeTimeout)
	defer setDeadlines(w, 0, 0)
	if _, err := fmt.Fprint(w, "data: "); err != nil {
		return err
	}
	encoder := json.NewEncoder(w) // JSON has no line break that could end the event early
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(e); err != nil {
		return err
	}
	if _, err := fmt.Fprintln(w); err != nil {
		return err
	}
	return http.NewResponseController(w).Flush()
}
