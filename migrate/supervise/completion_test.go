package supervise

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"bumpless/migrate/gatewayapi"
)

// A gateway that has COMMIT, and ends before the guest runs, has said that the source
// has given it up: nobody else need be heard.
func TestAGuestRunsInPlaceOfAGatewayThatHadCOMMIT(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for name, said := range map[string][]gatewayapi.Phase{"loaded": {gatewayapi.AtReady}, "committed": {gatewayapi.AtReady, gatewayapi.Committed}} {
			a := NewTakeover()
			for _, p := range said {
				a.Saw(gatewayapi.Event{Phase: p})
			}
			began := time.Now()
			runs, why := a.End(context.Background(), false, func() error { return nil })
			if want := name == "committed"; runs != want || want == (time.Since(began) >= commitTimeout) {
				t.Errorf("%s: End() = %v, %q after %v; want %v, at once if it runs", name, runs, why, time.Since(began), want)
			}
		}
	})
}
