package rpc

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"bumpless/appliance/api"
)

// Answers are kept for copies of a request. 4096 of 8 MiB would take the memory of the guests.
func TestLargeAnswersAreNotKept(t *testing.T) {
	s := NewServer("host-a", new(fake).mux(discard), discard)
	ask := func(verb, role, body string) {
		r := httptest.NewRequest(http.MethodPost, "/v1/"+verb, strings.NewReader(body))
		r.Header.Set(requestID, verb)
		r = r.WithContext(context.WithValue(r.Context(), callerKey{}, api.Caller{Name: "x", Role: role}))
		w := httptest.NewRecorder()
		if s.http.Handler.ServeHTTP(w, r); w.Code != http.StatusOK {
			t.Errorf("%s: %d %s", verb, w.Code, w.Body)
		}
	}
	ask(api.ListRecords.Name, api.Viewer, "{}")
	ask(api.PeerMissedRecords.Name, api.HostRole, "{}")
	ask(api.AddNote.Name, api.Operator, `{"id":"x","text":"y"}`)
	if len(s.replays.known) != 1 {
		t.Errorf("%d answers are kept; want that to the note alone", len(s.replays.known))
	}
}
