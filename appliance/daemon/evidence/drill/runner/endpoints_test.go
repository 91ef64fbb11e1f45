package runner

import (
	"errors"
	"log/slog"
	"testing"

	"bumpless/appliance/api"
)

func TestOperatorCannotRunDisruptiveDrill(t *testing.T) {
	mux := api.NewMux(slog.New(slog.DiscardHandler))
	new(Runner).Register(mux)
	conn := mux.As(api.Caller{Name: "olga", Role: api.Operator})
	for _, kind := range []string{"failover", "power", "hang"} {
		for e, want := range map[api.Work[api.DrillRequest]]string{
			api.RunDrill:           "malformed",
			api.RunDisruptiveDrill: "permission-denied",
		} {
			err := e.Call(t.Context(), conn, api.DrillRequest{Kind: kind, Target: "x"}, func(api.Progress) {})
			if r := (*api.Refusal)(nil); !errors.As(err, &r) || r.Code != want {
				t.Errorf("%s of the kind %s = %v; want the refusal %s", e.Name, kind, err, want)
			}
		}
	}
}
