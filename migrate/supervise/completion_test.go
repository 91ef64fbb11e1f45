package supervise

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"bumpless/migrate/migratorapi"
)

// If the destination's migrator reports that it received the source's COMMIT message, and then exits without
// starting the guest, the daemon starts the guest. It needs no further confirmation from the source.
func TestDaemonStartsCommittedGuest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for name, events := range map[string][]migratorapi.Phase{"loaded": {migratorapi.AtReady},
			"committed": {migratorapi.AtReady, migratorapi.Committed}} {
			a := NewCompletion()
			for _, p := range events {
				a.Observe(migratorapi.Event{Phase: p})
			}
			began := time.Now()
			runs, why := a.End(context.Background(), false, func() error { return nil })
			if want := name == "committed"; runs != want || want == (time.Since(began) >= commitTimeout) {
				t.Errorf("%s: End() = %v, %q after %v; want %v, at once if it runs", name, runs, why, time.Since(began),
					want)
			}
		}
	})
}
