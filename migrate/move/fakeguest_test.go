package move

import (
	"context"
	"testing"
	"time"

	"bumpless/migrate/migratorapi"
	"bumpless/migrate/policy/policytest"
	"bumpless/migrate/send"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func within(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	t.Cleanup(cancel)
	return ctx
}

// fakeGuest is a fake hypervisor with one local disk. Calling an unimplemented method panics.
type fakeGuest struct {
	Source
	running  func() error // result of Running; nil means that the guest runs
	released bool         // ReleaseDisks was called
	closing  func()       // called by Close
}

func (g *fakeGuest) Running(context.Context) error {
	if g.running == nil {
		return nil
	}
	return g.running()
}

func (g *fakeGuest) ReleaseDisks(context.Context) error {
	g.released = true
	return nil
}

func (g *fakeGuest) Cancel() error { return nil }
func (g *fakeGuest) Resume() error { return nil }

func (g *fakeGuest) Close() {
	if g.closing != nil {
		g.closing()
	}
}

// moving returns a source for the guest that has no connection to a destination.
func moving(guest *fakeGuest, daemon Daemon) *source {
	if daemon.Report == nil {
		daemon.Report = func(migratorapi.Event) {}
	}
	s := newSource(migratorapi.SourceConfig{LocalDisks: 1, Addresses: []string{"LAN A", "LAN B"}}, guest,
		daemon, policytest.Rule{})
	s.remote.Sender = &send.Sender{}
	return s
}
