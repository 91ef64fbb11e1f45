package acceptance

import (
	"context"
	"crypto/x509"
	"errors"
	"log/slog"
	"path/filepath"
	"testing"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/evidence"
	"bumpless/appliance/identity/pki"
)

func TestAClientCannotChooseWhichDrillsCount(t *testing.T) {
	dir := t.TempDir()
	created := pki.Online{Dir: dir, Host: "a"}.Create("north")
	signer, err1 := evidence.LoadSigner(filepath.Join(dir, "a.crt"), filepath.Join(dir, "a.key"))
	authority, err2 := evidence.Authority(filepath.Join(dir, pki.TrustFile))
	store, err3 := evidence.Open(t.TempDir())
	if err := errors.Join(created, err1, err2, err3); err != nil {
		t.Fatal(err)
	}
	mux := api.NewMux(slog.New(slog.DiscardHandler))
	api.Handle(mux, api.GetStatus, api.IgnoreRequest(func(context.Context) (s api.Status, _ error) { return s, nil }))
	api.Handle(mux, api.RunDoctor, api.IgnoreCaller(func(context.Context, api.HostsRequest) ([]api.DoctorReport, error) {
		return nil, nil
	}))
	api.Handle(mux, api.ListAlarms, api.IgnoreCaller(func(context.Context, api.AlarmsRequest) (l api.AlarmList, _ error) {
		return l, nil
	}))
	New(Deps{
		Config: config.NewLive(config.Site{Revision: 7}), Store: store, Signer: signer,
		Authority: func() *x509.CertPool { return authority },
		Write:     func(_ context.Context, d evidence.Draft) (evidence.Record, error) { return d.Record, nil },
	}).Register(mux)
	conn := mux.As(api.Caller{Name: "olga", Role: api.Operator})

	for name, change := range map[string]func(*api.AcceptanceStart){
		"":                        func(*api.AcceptanceStart) {},
		"hides a host's drills":   func(a *api.AcceptanceStart) { a.Newest["b"] = 1000 },
		"claims another revision": func(a *api.AcceptanceStart) { a.Revision++ },
		"backdates the report":    func(a *api.AcceptanceStart) { a.AtMs = 1 },
		"includes all old drills": func(a *api.AcceptanceStart) { *a = api.AcceptanceStart{Revision: 7} },
	} {
		start, err := api.BeginAcceptance.Call(t.Context(), conn, api.Nothing{})
		if err != nil {
			t.Fatal(err)
		}
		change(&start)
		_, err = api.WriteAcceptance.Call(t.Context(), conn, api.AcceptanceRequest{Start: start})
		if (err == nil) != (name == "") {
			t.Errorf("the client %q: WriteAcceptance() = %v; want a report only for an unchanged start", name, err)
		}
	}
}
