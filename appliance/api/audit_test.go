package api

import (
	"context"
	"encoding/json"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"bumpless/appliance/config"
	"bumpless/appliance/evidence/trail"
	"bumpless/ha/replicated"
)

// auditedMux returns a Mux on which every request succeeds, and a function that returns the new entries.
func auditedMux(t *testing.T) (*Mux, func() []trail.Entry) {
	mux, kept, last := NewMux(slog.New(slog.DiscardHandler)), trail.Open(t.TempDir(), "a", trail.Capacity), uint64(0)
	mux.SetTrail(kept)
	succeed := func(context.Context, Caller, []byte) ([]byte, error) { return nil, nil }
	for _, r := range Routes() {
		mux.handlers[r] = handler{route: r, call: succeed}
	}
	return mux, func() (list []trail.Entry) {
		for _, l := range kept.After(last) {
			list, last = append(list, l.Entry), l.Number
		}
		return list
	}
}

func TestEveryCommandAndEveryRefusalIsEntered(t *testing.T) {
	mux, entries := auditedMux(t)
	ended, cancel := context.WithCancel(t.Context())
	cancel() // the trail has no writer to wait for
	for _, role := range append([]string{ServerRole, WitnessRole, AnonymousRole}, users...) {
		logins := 0
		for _, r := range Routes() {
			_, err := mux.As(Caller{Name: "x", Role: role}).From("10.0.0.1:5").Call(ended, r, []byte("{}"))
			all := entries()
			got := slices.DeleteFunc(slices.Clone(all), func(e trail.Entry) bool { return e.Action == "user/connect" })
			logins += len(all) - len(got)
			if err == nil && (r.Effect == EffectRead ||
				r.Effect == EffectInternal && !slices.Contains(auditedSteps, r)) {
				if len(got) > 0 {
					t.Errorf("%s by %s: got %+v; want no entry", r.Name, role, got)
				}
			} else if len(got) != 1 || got[0].Action != r.Name || got[0].User != "x" || got[0].Role != role ||
				got[0].Origin != "10.0.0.1:5" || got[0].Result.Bad() != (err != nil) {
				t.Errorf("%s by %s with the error %v: got %+v", r.Name, role, err, got)
			}
		}
		if slices.Contains(users, role) != (logins == 1) {
			t.Errorf("%s has %d logins; want one for a user", role, logins)
		}
	}
}

func TestSecretsAreNotEntered(t *testing.T) {
	mux, entries := auditedMux(t)
	for _, r := range Routes() {
		for _, field := range []string{"text", "password", "key", "token", "definition", "lent", "data", "firmware"} {
			for _, by := range []Caller{{Name: "e", Role: Engineer}, Anonymous} {
				if r != RunConsoleCommand.Route {
					_, _ = mux.As(by).Call(t.Context(), r, []byte(`{"`+field+`":"hush"}`)) // refusals are entered too
				}
			}
		}
	}
	_, _ = mux.As(Anonymous).Call(t.Context(), LogIn.Route, []byte(`{"name":"hush"}`)) // as above
	if b, err := json.Marshal(entries()); err != nil || strings.Contains(string(b), "hush") || len(b) < 1000 {
		t.Errorf("the entries are %s, %v; want entries without the secret", b, err)
	}
}

func TestAForwardedCommandNamesTheUserAndTheHost(t *testing.T) {
	mux, entries := auditedMux(t)
	for _, by := range []replicated.Requester{{Name: "olga", Role: Operator}, {Name: "b", Role: replicated.RoleHost}} {
		command, err := replicated.Command{
			Version: replicated.CommandVersion, By: by,
			SetPower: &replicated.SetPower{Guest: "main1", To: replicated.PowerOff},
		}.Encode()
		if err != nil {
			t.Fatal(err)
		}
		request := []byte(`{"command":` + string(command) + `}`)
		server := mux.As(Caller{Name: "b", Role: ServerRole})
		if _, err := server.Call(t.Context(), PeerPropose.Route, request); err != nil {
			t.Fatal(err)
		}
	}
	got := entries()
	if len(got) != 1 || got[0].User != "olga" || got[0].Via != "b" || got[0].Result != trail.Forwarded ||
		got[0].Details["command"] != "set_power" || got[0].Details["guest"] != "main1" {
		t.Errorf("got %+v; want one entry for the user's command", got)
	}
}

func TestTypingANameForgesNoEntryOfThatUser(t *testing.T) {
	mux, entries := auditedMux(t)
	var site config.Site
	site.Users = []config.User{{Name: "eva", Role: Engineer}}
	mux.SetConfig(config.NewLive(site))
	stranger := mux.As(Anonymous).From("web 10.0.0.1:5")
	_, err := stranger.Call(t.Context(), WebLogIn.Route, []byte(`{"name":"eva","link":"of another user"}`))
	if got := entries(); err != nil || len(got) != 1 || got[0].User != Anonymous.Name {
		t.Errorf("a login by a link gives %+v, %v; want no entry of eva", got, err)
	}
	mux.handlers[WebLogIn.Route] = handler{route: WebLogIn.Route, call: func(context.Context, Caller, []byte) ([]byte, error) {
		return nil, &Refusal{Code: "login-failed"}
	}}
	_, _ = stranger.Call(t.Context(), WebLogIn.Route, []byte(`{"name":"eva"}`)) // the entry shows the refusal
	if got := entries(); len(got) != 1 || got[0].User != "eva" || got[0].Result != trail.Refused {
		t.Errorf("a wrong password gives %+v; want only the refusal", got)
	}
}
