package rpc

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"bumpless/appliance/api"
)

// The server caches responses in case a request arrives again over the other LAN. Large ones must not be cached: 4096
// responses of 8 MiB would use up the memory that the guests need.
func TestLargeResponsesAreNotCached(t *testing.T) {
	s := NewServer("host-a", new(fake).mux(discard), discard)
	ask := func(name, role, body string) {
		r := httptest.NewRequest(http.MethodPost, "/v1/"+name, strings.NewReader(body))
		r.Header.Set(requestID, name)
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
