package rpc

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	"bumpless/appliance/api"
)

// The server caches responses in case a request arrives again over the other LAN. Large ones must not be cached: 4096
// responses of 8 MiB would use up the memory that the guests need.
func TestLargeResponsesAreNotCached(t *testing.T) {
	s := NewServer("host-a", new(fake).mux(discard), discard)
	ask := func(name, role, body string) {
		r := httptest.NewRequest(http.MethodPost, "/v1/"+name, strings.NewReader(body))
		r.Header.Set(requestID, "1")
		r = r.WithContext(context.WithValue(r.Context(), callerKey{}, api.Caller{Name: "x", Role: role}))
		w := httptest.NewRecorder()
		if s.http.Handler.ServeHTTP(w, r); w.Code != http.StatusOK {
			t.Errorf("%s: %d %s", name, w.Code, w.Body)
		}
	}
	ask(api.ListRecords.Name, api.Viewer, "{}")
	ask(api.PeerMissedRecords.Name, api.ServerRole, "{}")
	ask(api.AddNote.Name, api.Operator, `{"id":"x","text":"y"}`)
	if len(s.responses.known) != 1 {
		t.Errorf("%d responses are cached; want only the response to the note", len(s.responses.known))
	}
}

// fakePath is a network path that passes a request to a function. If that returns no server, the response is lost.
type fakePath func(handleAt func(*Server)) (answering *Server)

func (pass fakePath) RoundTrip(r *http.Request) (*http.Response, error) {
	var w *httptest.ResponseRecorder
	handleAt := func(s *Server) {
		copied := r.WithContext(context.WithValue(r.Context(), callerKey{}, api.Caller{Name: "kim", Role: api.Operator}))
		copied.Body, _ = r.GetBody()
		w = httptest.NewRecorder()
		s.http.Handler.ServeHTTP(w, copied)
	}
	if s := pass(handleAt); s != nil {
		handleAt(s)
		return w.Result(), nil
	}
	return nil, io.ErrUnexpectedEOF
}

func TestRequestWithAnEffectIsHandledAtMostOnce(t *testing.T) {
	restart := func(s *Server) *Server { return NewServer("host-a", s.mux, discard) }
	for _, tt := range []struct {
		name string
		// next returns the server that answers from now on.
		next           func(*Server) *Server
		lost, succeeds bool
	}{
		{"other address", func(s *Server) *Server { return s.Sibling(discard) }, true, true},
		{"restart after the request", restart, true, false},
		{"restart before the request", restart, false, true},
		{"full cache", func(s *Server) *Server {
			for i := range maxCachedResponses {
				_, _ = s.responses.once("eva", fmt.Sprint(i), func() ([]byte, error) { return nil, nil })
			}
			return s
		}, true, false},
	} {
		run := func(t *testing.T) {
			handled, mux := 0, api.NewMux(discard)
			api.Handle(mux, api.Resume, func(context.Context, api.Caller, api.HostRequest) (api.Accepted, error) {
				handled++
				return api.Accepted{}, nil
			})
			s, disturb := NewServer("host-a", mux, discard), false
			c := &Client{paths: []*path{plainPath(nil), plainPath(nil)}}
			for _, p := range c.paths {
				p.http.Transport = fakePath(func(handleAt func(*Server)) *Server {
					if !disturb {
						return s
					}
					if disturb = false; tt.lost {
						handleAt(s)
					}
					if s = tt.next(s); tt.lost {
						return nil
					}
					return s
				})
			}
			if _, err := api.Resume.Call(t.Context(), c, api.HostRequest{}); err != nil || handled != 1 {
				t.Fatalf("the first request = %v, and was handled %d times", err, handled)
			}
			handled, disturb = 0, true
			_, err := api.Resume.Call(t.Context(), c, api.HostRequest{})
			if handled != 1 || (err == nil) != tt.succeeds || err != nil && !strings.Contains(err.Error(), "may have been") {
				t.Errorf("%s: Call() = %v, and was handled %d times; want once, and success = %v", tt.name, err, handled,
					tt.succeeds)
			}
		}
		t.Run(tt.name, func(t *testing.T) { synctest.Test(t, run) })
	}
}
