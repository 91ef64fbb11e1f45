package cli

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"

	"bumpless/appliance/api"
	"bumpless/appliance/identity/login"
	"bumpless/appliance/identity/pki"
)

// An attacker between the laptop and the site lists the site's CA first, and signs with a second CA.
func TestConfirmingAFingerprintTrustsOnlyThatCA(t *testing.T) {
	site, attacker := pki.Online{Dir: t.TempDir(), Host: "a"}, pki.Online{Dir: t.TempDir(), Host: "a"}
	created := errors.Join(site.Create("north"), attacker.Create("north"))
	genuine, err1 := pki.LoadTrust(site.Dir)
	forged, err2 := pki.LoadTrust(attacker.Dir)
	if err := errors.Join(created, err1, err2); err != nil {
		t.Fatal(err)
	}
	for signer, want := range map[*pki.Online]bool{&site: true, &attacker: false} {
		server := &login.Server{CA: *signer, Profile: func() api.Profile {
			return api.Profile{Site: "north", CAs: string(genuine.PEM()) + string(forged.PEM())}
		}}
		mux := api.NewMux(slog.New(slog.DiscardHandler))
		api.Handle(mux, api.GetLoginKey, api.IgnoreRequest(server.Key))
		g, err := login.Greet(t.Context(), mux.As(api.Anonymous))
		if err != nil {
			t.Fatal(err)
		}
		compare := func(_ context.Context, question string) (string, error) {
			if !strings.Contains(question, pki.Fingerprint(genuine.Newest())) {
				t.Errorf("the question %q lacks the site's fingerprint", question)
			}
			return "y", nil
		}
		known, err := confirmCA(t.Context(), login.Folder(t.TempDir()), g, loginFlags{}, compare)
		if got := err == nil && g.From(known); got != want {
			t.Errorf("signed by the site: %v; the password would be sent: %v (%v)", want, got, err)
		}
	}
}
