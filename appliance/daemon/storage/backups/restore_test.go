package backups

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	haplan "bumpless/ha/plan"
	"bumpless/ha/replicated"
)

var eva = api.Caller{Name: "eva", Role: api.Engineer}

// newRestoreBench returns a bench with a local backup, whose guest runs on host-b and never shuts down. starts counts
// the requests to start it.
func newRestoreBench(t *testing.T) (b *bench, starts *int) {
	b, starts = newBench(t, "keep: 2"), new(0)
	must(t, b.run(api.CreateBackup, api.BackupRequest{Guest: "vm"}))
	g := b.state.Guests["vm"]
	g.WantRunning, g.Owner, g.MayRun = true, "host-b", map[string]uint64{"host-b": 0}
	g.LocalDisk, g.DiskHost = true, "host-b"
	b.state.Guests["vm"] = g
	api.Handle(b.mux, api.GetConfig, api.IgnoreRequest(func(context.Context) (api.Config, error) {
		return api.Config{Revision: 1, Text: string(b.Config.Current().YAML())}, nil
	}))
	api.Handle(b.mux, api.ApplyConfig, api.IgnoreCaller(
		func(context.Context, api.ApplyConfigRequest) (_ api.ConfigResult, _ error) { return }))
	api.Handle(b.mux, api.StopGuest, api.IgnoreCaller(
		func(context.Context, api.PowerRequest) (_ api.Accepted, _ error) { return }))
	api.Handle(b.mux, api.StartGuest, api.IgnoreCaller(
		func(context.Context, api.PowerRequest) (_ api.Accepted, _ error) { *starts++; return }))
	return b, starts
}

func (b *bench) run(w api.Work[api.BackupRequest], r api.BackupRequest) error {
	return w.Call(b.t.Context(), b.mux.As(eva), r, func(api.Progress) {})
}

func refusedAs(err error, code replicated.Code) bool {
	r, refused := errors.AsType[*api.Refusal](err)
	return refused && r.Code == string(code)
}

func TestRestoreOfADemotedUserStartsItsGuestAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, starts := newRestoreBench(t)
		synctest.Wait()
		b.mux.SetConfig(b.Config)
		b.AwaitWithin = func(ctx context.Context, _ time.Duration, _ func(replicated.State) bool) bool {
			site := b.Config.Current().Site
			site.Users = []config.User{{Name: eva.Name, Role: api.Viewer}}
			b.Config.Set(config.NewLive(site).Current())
			<-ctx.Done()
			return false
		}
		_ = b.run(api.Restore, api.BackupRequest{Guest: "vm", Copy: api.FromLocal}) // the watch may end first
		time.Sleep(time.Minute)
		if o := b.mux.Operations().List()[1]; o.State != api.OperationCancelled || *starts != 1 {
			t.Errorf("the restore is %s (%s) after %d starts; want it cancelled after 1", o.State, o.Result, *starts)
		}
	})
}

func TestRestoreStopsNoGuestThatADrainKeepsFromStarting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := newRestoreBench(t)
		r := api.BackupRequest{Guest: "vm", Copy: api.FromLocal, DryRun: true}
		b.state.Hosts["host-b"] = replicated.Host{Role: replicated.Server, Service: haplan.InService}
		must(t, b.run(api.Restore, r))
		b.state.Hosts["host-b"] = replicated.Host{Role: replicated.Server, Service: haplan.Draining}
		if err := b.run(api.Restore, r); !refusedAs(err, replicated.NotInService) {
			t.Errorf("restore = %v; want %s", err, replicated.NotInService)
		}
		r.Off = true
		must(t, b.run(api.Restore, r))
	})
}

func TestPartlyRestoredGuestIsNotBackedUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t, "keep: 2")
		g := b.state.Guests["vm"]
		g.RestoreHost = "host-a"
		b.state.Guests["vm"] = g
		if err := b.run(api.CreateBackup, api.BackupRequest{Guest: "vm"}); !refusedAs(err, replicated.Busy) {
			t.Errorf("local backup = %v; want %s", err, replicated.Busy)
		}
		if err := b.run(api.CreateBackup, api.BackupRequest{}); err == nil {
			t.Error("the backup of the site has passed; want it to lack the guest")
		}
	})
}
