package rpc

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"bumpless/appliance/api"
	"bumpless/appliance/audit"
)

func (f *fake) Records(context.Context, api.RecordsRequest) ([]audit.Envelope, error) {
	return nil, nil
}
func (f *fake) Note(_ context.Context, by api.Caller, _ api.NoteRequest) (api.Accepted, error) {
	f.note("note", by)
	return api.Accepted{}, nil
}
func (f *fake) Drill(_ context.Context, by api.Caller, _ api.DrillRequest, tell func(api.DrillLine)) error {
	f.note("drill", by)
	tell(api.DrillLine{Phase: "step", Text: "moves"})
	tell(api.DrillLine{Phase: "finished", Outcome: "passed", Final: true})
	return nil
}
func (f *fake) Measure(context.Context, api.MeasureRequest) (api.MeasureAnswer, error) {
	return api.MeasureAnswer{}, nil
}
func (f *fake) Sign(_ context.Context, host string, _ audit.Envelope) (audit.Signature, error) {
	f.note("host/sign", api.Caller{Name: host, Role: api.HostRole})
	return audit.Signature{KeyID: "1"}, nil
}
func (f *fake) ApproveDrill(context.Context, api.Caller, api.ApproveRequest) (api.Accepted, error) {
	return api.Accepted{}, nil
}
func (f *fake) ApproveHere(context.Context, api.HostApproveRequest) (api.Accepted, error) {
	return api.Accepted{}, nil
}
func (f *fake) Keep(context.Context, audit.Envelope) (api.Nothing, error) { return api.Nothing{}, nil }
func (f *fake) Missed(context.Context, api.MissedRequest) ([]audit.Envelope, error) {
	return nil, nil
}
func (f *fake) Strike(context.Context, string, api.StrikeRequest) (api.Nothing, error) {
	return api.Nothing{}, nil
}

// Answers are kept for copies of a request. 4096 of 8 MiB would take the memory of the guests.
func TestLargeAnswersAreNotKept(t *testing.T) {
	s := newServer("host-a", slog.New(slog.DiscardHandler))
	f := &fake{}
	serveRecords(s, s.http.Handler.(*http.ServeMux), f, f)
	ask := func(verb, role, body string) {
		r := httptest.NewRequest(http.MethodPost, "/v1/"+verb, strings.NewReader(body))
		r.Header.Set(requestID, verb)
		r = r.WithContext(context.WithValue(r.Context(), callerKey{}, api.Caller{Name: "x", Role: role}))
		w := httptest.NewRecorder()
		if s.http.Handler.ServeHTTP(w, r); w.Code != http.StatusOK {
			t.Errorf("%s: %d %s", verb, w.Code, w.Body)
		}
	}
	ask("records", api.Viewer, "{}")
	ask("host/missed", api.HostRole, "{}")
	ask("note", api.Operator, `{"id":"x","text":"y"}`)
	if len(s.replays.known) != 1 {
		t.Errorf("%d answers are kept; want that to the note alone", len(s.replays.known))
	}
}

func TestADrillIsFollowedAndARecordIsSignedForItsWriter(t *testing.T) {
	s := newSite(t)
	var last api.DrillLine
	if err := s.client("operator").Drill(context.Background(), api.Caller{}, api.DrillRequest{Kind: "move", Target: "main1"}, func(l api.DrillLine) { last = l }); err != nil || last.Outcome != "passed" {
		t.Errorf("Drill() = %v, last line %+v; want it passed", err, last)
	}
	if sig, err := s.client("host-b").Sign(context.Background(), audit.Envelope{}); err != nil || sig.KeyID != "1" {
		t.Errorf("Sign() = %+v, %v; want the signature", sig, err)
	}
	if got := s.fake.all(); len(got) != 2 || got[1] != "host/sign by host-b HOST" {
		t.Errorf("the backend saw %q; want the drill, and host-b as the writer", got)
	}
}
