package web

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/monitor/frontends"
	"bumpless/appliance/frontend"
	"bumpless/appliance/frontend/web"
	"bumpless/appliance/host/clock"
	"bumpless/appliance/identity/accounts"
	"bumpless/appliance/testbed"
	"bumpless/appliance/testbed/e2e"
	"bumpless/ha/plan"
)

// This test shows what a small site with the fake QEMU cannot: many guests and alarms, a move in progress, and a server
// that falls silent. It runs the web server on invented views.
func TestE2EThePageShowsALargeSiteAMoveAndOldData(t *testing.T) {
	b := openBrowser(t)
	var view atomic.Pointer[api.View]
	view.Store(largeSite())
	link, stop := serve(t, b, &view, func(mux *api.Mux) { api.Handle(mux, api.WatchOperation, sendPasses) })
	b.must(b.LogInWithLink(link))
	b.await("Show all 60 alarms")
	b.checkOnPhone("large-overview")
	b.open("/alarms")
	b.must(b.AwaitTrue(`document.querySelectorAll("[data-alarm]").length === 60`))
	b.check("large-alarms")

	b.must(b.Press("[data-alarm].low", "Shelve"))
	b.must(b.Type("#shelve [name=reason]", "half typed"))
	b.must(b.Type("#shelve select", "3"))
	changed := largeSite()
	for i := range changed.Alarms {
		changed.Alarms[i].Count = 7
	}
	view.Store(changed)
	b.await("7 times")
	form, err := b.Evaluate(`[...new FormData(document.forms.shelve).values(), document.activeElement.name].join()`)
	if want := "1,half typed,72,hours"; err != nil || form != want {
		t.Errorf("after an update, the form and its focus are %q, %v; want %q", form, err, want)
	}
	b.check("alarm")

	b.open("/moves/hmi-7")
	b.await("84 ms of a budget of 300 ms")
	b.checkOnPhone("move")

	b.open("/")
	stop()
	b.await("The state of the site is unknown.")
	b.must(b.AwaitTrue(`!/You can lose|Live/.test(document.body.innerText)`))
	b.check("large-stale")
}

// serve runs a web server that shows view. It returns a login link, and a function that ends the server.
func serve(
	t *testing.T, b *browser, view *atomic.Pointer[api.View], register func(*api.Mux),
) (link string, stop func()) {
	b.must(testbed.IP("link set lo up"))
	l, err := net.Listen("tcp", "127.0.0.1:0")
	b.must(err)
	b.url = "https://" + l.Addr().String()
	site, log := config.Site{StateDir: t.TempDir()}, slog.New(slog.NewTextHandler(t.Output(), nil))
	identity, err := frontends.Identity(site, config.Host{Management: config.HostManagement{Address: "127.0.0.1"}})
	b.must(err)
	mux, users := api.NewMux(log), accounts.New(config.NewLive(site), log, nil)
	users.Register(mux)
	register(mux)

	ctx, stop := context.WithCancel(t.Context())
	env := frontend.Env[web.Settings]{
		Settings: web.Settings{
			Identity: identity, OtherPages: []web.OtherPage{{Host: "host-b", URL: "https://192.0.2.2"}},
		},
		Listeners: []net.Listener{l}, Views: frontend.NewViews(), Log: log, Report: func(string) {},
		Conn: func(token, _ string) api.Conn {
			if user, err := mux.AuthenticateWeb(token, api.GetStatus.Route); err == nil {
				return mux.As(user)
			}
			return mux.As(api.Anonymous)
		},
	}
	go func() {
		for more := true; more; more = clock.Pause(ctx, 300*time.Millisecond) {
			env.Views.Set(*view.Load())
		}
	}()
	done := make(chan error)
	go func() { done <- web.Run(ctx, env) }()
	t.Cleanup(func() { e2e.Must(t, <-done) })
	secret := users.NewLink(api.Caller{Name: "kim", Role: api.Engineer}, func() bool { return true })
	return b.url + "/login?link=" + secret, stop
}

func sendPasses(ctx context.Context, _ api.Caller, _ api.OperationRequest, send func(api.Progress)) error {
	for i, ms := range []float64{2400, 790, 450, 345, 290, 84} {
		send(api.Progress{Phase: "stream", Pass: &api.Pass{
			Number: uint32(i + 1), EstimateMs: ms,
			LinkBytes: 1900e6, QueuedBytes: 2e6, HeldBytes: 4e6, LinkBytesPerS: 92e6,
		}})
	}
	<-ctx.Done()
	return nil
}

// largeSite returns a view with 5 servers, 30 guests in 12 bays, 60 alarms and a move.
func largeSite() *api.View {
	now := time.Now().UnixMilli()
	v := &api.View{Release: "1.0.0", Status: api.Status{Site: "north", Host: "host-a", Leader: "host-c", AtMs: now}}
	host := func(n int) string { return "host-" + string(rune('a'+n%5)) }
	for n := range 5 {
		v.Hosts = append(v.Hosts, api.HostStatus{
			Name: host(n), Role: "server", Service: "in-service", Votes: true, Health: "ok", LastContactS: new(0.1),
			MemoryMiB: 64 << 10, FreeMemoryMiB: (20 + n) << 10,
		})
		v.IfLost = append(v.IfLost, plan.Loss{Host: host(n), Tolerated: true})
		if n > 0 {
			v.Paths = append(v.Paths, api.HostPaths{Host: host(n), Paths: []api.PathStatus{
				{Up: true, LastContactS: new(0.1)}, {Up: n != 3, LastContactS: new(0.1)},
			}})
		}
	}
	others := []string{"gateway", "hmi", "historian", "fault-recorder", "engineering", "intrusion-detection-sensor-north"}
	for n := range 30 {
		g := api.Guest{
			WantRunning: true, Owner: host(n), MayRun: []string{host(n)}, BudgetMs: 300, Condition: api.ConditionAble,
		}
		fate := plan.Fate{Verdict: plan.Covered}
		if n < 24 {
			g.Group = fmt.Sprint("feeder", n/2+1)
			g.Name = fmt.Sprint(g.Group, "-main", n%2+1)
			if n%2 == 1 {
				v.Groups = append(v.Groups, api.GroupStatus{
					Name: g.Group, State: api.GroupProtected, Able: 2, Members: 2,
					Guests: []string{v.Guests[n-1].Name, g.Name},
				})
			}
		} else {
			g.Name, g.Replica = others[n-24], &api.Replica{Host: host(n + 1), InSync: n != 24, SinceMs: now}
			fate = plan.Fate{Verdict: plan.Restarts, WithinS: 11}
		}
		if fate.Guest = g.Name; g.Name == "gateway" {
			fate.Verdict, fate.Gap, fate.Reason = plan.StaysDown, plan.GapReplica, "its replica is not in sync"
			v.IfLost[n%5].Tolerated = false
		} else if g.Name == "hmi" {
			g.Move, g.MoveTo = "hmi-7", host(n+1)
			v.RecentMoves = []api.MoveStatus{
				{ID: g.Move, Guest: g.Name, From: g.Owner, To: g.MoveTo, BudgetMs: 300, Cause: plan.CauseUser, By: "kim"},
			}
		}
		v.Guests, v.IfLost[n%5].Guests = append(v.Guests, g), append(v.IfLost[n%5].Guests, fate)
	}
	for _, priority := range api.Priorities {
		for _, kind := range slices.Repeat(api.AlarmCatalogue, 3) {
			n := len(v.Alarms)
			if kind.Priority != priority || n >= map[api.Priority]int{"urgent": 2, "high": 30, "low": 60}[priority] {
				continue
			}
			a := api.NewAlarm(kind.ID, api.Subject{Host: host(n), Component: fmt.Sprint("port", n)}, kind.Title)
			if a.SinceMs = now - int64(n)*3600_000; n%10 == 1 {
				a.Subject = api.Subject{Guest: v.Guests[n/2].Name}
			}
			if n%3 == 2 {
				a.Acknowledged = &api.Handling{By: "noor", Reason: "spare part on Monday"}
			}
			v.Alarms = append(v.Alarms, a)
		}
	}
	return v
}
