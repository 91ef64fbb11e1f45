package update

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/ha/plan"
)

// world simulates three appliances and one guest. The field fails selects one API call, counted from 1, that returns an
// error. That call has no effect, unless late is set.
type world struct {
	t     *testing.T
	hosts map[string]*appliance
	calls int
	fails int
	late  bool
	owner string
	stays time.Time // the guest cannot be moved before this time
	log   []string
	steps []Step
	// partnerDown makes the drain of the guest's host fail, as if the guest's redundant partner were down. force is the
	// flag --force.
	partnerDown, force bool
	// immovable makes a dry run of a drain predict that the guest cannot leave its host. apart is the time at which the
	// redundant guests run on separate hosts again after a host has returned to service.
	immovable bool
	apart     time.Time
	onStep    func(Step) // called for each reported step, if set
}

type appliance struct {
	api.Versions
	service plan.Service
	bundle  []byte
	gone    time.Time // the host does not answer before this time
}

// at implements the API of one host in the world.
type at struct {
	*world
	name string
}

func (c at) conn() api.Conn {
	mux := api.NewMux(slog.New(slog.DiscardHandler))
	api.Handle(mux, api.GetStatus, api.IgnoreRequest(c.Status))
	api.Handle(mux, api.Explain, api.IgnoreCaller(c.Explain))
	api.Handle(mux, api.Drain, c.Drain)
	api.Handle(mux, api.Resume, c.Resume)
	api.Handle(mux, api.GetVersions, api.IgnoreCaller(c.Versions))
	api.Handle(mux, api.MarkUpdating, api.IgnoreCaller(c.Turn))
	api.Handle(mux, api.UploadBundle, api.IgnoreCaller(c.WriteBundle))
	api.Handle(mux, api.InstallBundle, api.IgnoreCaller(c.Install))
	api.Handle(mux, api.Reboot, api.IgnoreRequest(c.Restart))
	return mux.As(api.Caller{Name: "eva", Role: api.Engineer})
}

func call[T any](c at, action string, carryOut func(*appliance) T) (answer T, err error) {
	c.calls++
	broken, h := c.calls == c.fails, c.hosts[c.name]
	if broken && !c.late || time.Now().Before(h.gone) {
		return answer, errors.New("the connection is broken")
	}
	if action != "" {
		c.log = append(c.log, action+" "+c.name)
	}
	if answer = carryOut(h); broken {
		err = errors.New("the answer is lost")
	}
	return answer, err
}

func (c at) Status(context.Context) (api.Status, error) {
	return call(c, "", func(*appliance) api.Status {
		c.moveOn()
		s := api.Status{
			Leader: "a",
			Index:  1,
			Guests: []api.Guest{{Name: "g", WantRunning: true, Owner: c.owner, MayRun: []string{c.owner}}},
		}
		for name, h := range c.hosts {
			if h.service == "draining" && c.owner != name {
				h.service = plan.Maintenance
			}
			s.Hosts = append(s.Hosts, api.HostStatus{Name: name, Service: h.service, Votes: true})
		}
		if time.Now().Before(c.apart) {
			s.IfLost = []plan.Loss{{Host: c.owner, Guests: []plan.Fate{{Guest: "g", Gap: plan.GapPartner}}}}
		}
		s.Redundancy = api.AssessRedundancy(s, 3*time.Second)
		return s
	})
}

func (c at) Versions(context.Context, api.VersionsRequest) (api.Versions, error) {
	return call(c, "", func(h *appliance) api.Versions { return h.Versions })
}

func (c at) Turn(_ context.Context, r api.MarkUpdatingRequest) (api.Nothing, error) {
	return call(c, "", func(h *appliance) (none api.Nothing) {
		h.Versions.UpdatingTo = r.Version
		return none
	})
}

func (c at) WriteBundle(_ context.Context, r api.BundlePart) (api.Nothing, error) {
	return call(c, "", func(h *appliance) (none api.Nothing) {
		h.bundle = append(h.bundle[:r.Offset], r.Data...)
		return none
	})
}

func (c at) Install(context.Context, api.InstallRequest) (api.Nothing, error) {
	return call(c, "install", func(h *appliance) (none api.Nothing) {
		if string(h.bundle) != "a bundle" {
			c.t.Errorf("%s installs %q", c.name, h.bundle)
		}
		h.Trial = "2"
		return none
	})
}

func (c at) Restart(context.Context) (api.Nothing, error) {
	return call(c, "restart", func(h *appliance) (none api.Nothing) {
		if c.owner == c.name {
			c.t.Errorf("%s restarts with its guest", c.name)
		}
		h.Versions = api.Versions{Running: "2", Good: "2", Previous: "1", Boot: "2", UpdatingTo: h.Versions.UpdatingTo}
		h.gone = time.Now().Add(5 * time.Second)
		return none
	})
}

func (c at) Drain(_ context.Context, _ api.Caller, r api.HostRequest) (api.Accepted, error) {
	if c.partnerDown && c.owner == c.name && !r.Force {
		return api.Accepted{}, &api.Refusal{Code: "partner-down", Text: "its partner is silent"}
	}
	if r.DryRun && c.immovable && c.owner == c.name {
		return api.Accepted{Remaining: 1, Plan: []string{"guest g stays"}}, nil
	} else if r.DryRun {
		return api.Accepted{}, nil
	}
	if time.Now().Before(c.apart) {
		c.t.Errorf("%s is drained while the partners share a server", c.name)
	}
	return call(c, "drain", func(h *appliance) (a api.Accepted) {
		h.service = plan.Draining
		c.moveOn()
		return a
	})
}

// moveOn moves the guest away if its host is draining and the guest can be moved.
func (w *world) moveOn() {
	if w.hosts[w.owner].service == plan.Draining && !time.Now().Before(w.stays) {
		w.owner = map[string]string{"a": "b", "b": "a"}[w.owner]
	}
}

func (c at) Explain(context.Context, api.ExplainRequest) ([]api.Explanation, error) {
	return call(c, "", func(*appliance) []api.Explanation {
		return []api.Explanation{{Guest: "g", Text: "no host can take guest g"}}
	})
}

func (c at) Resume(context.Context, api.Caller, api.HostRequest) (api.Accepted, error) {
	return call(c, "resume", func(h *appliance) (a api.Accepted) {
		h.service, c.apart = plan.InService, time.Now().Add(20*time.Second)
		return a
	})
}

func newWorld(t *testing.T) *world {
	w := &world{t: t, hosts: map[string]*appliance{}, owner: "a"}
	for _, name := range []string{"a", "b", "w"} {
		w.hosts[name] = &appliance{Versions: api.Versions{Running: "1", Good: "1", Boot: "1"}, service: plan.InService}
	}
	return w
}

// update runs one `bumpless site update` command against the world.
func (w *world) update() error { return w.updateOnly("") }

// updateOnly runs an update that may change only the given host, or every host if that is "".
func (w *world) updateOnly(host string) error {
	r := &Run{
		Only:    host,
		Clients: map[string]api.Conn{},
		Bundle:  bytes.NewReader([]byte("a bundle")),
		Version: "2",
		Force:   w.force,
		OnStep: func(s Step) {
			w.steps = append(w.steps, s)
			if w.onStep != nil {
				w.onStep(s)
			}
		},
		StepTimeout: 10 * time.Minute,
	}
	for _, name := range []string{"a", "b", "w"} {
		role := config.Server
		if name == "w" {
			role = config.Witness
		}
		r.Site.Hosts = append(r.Site.Hosts, config.Host{Name: name, Role: role})
		r.Clients[name] = at{w, name}.conn()
	}
	return r.All(w.t.Context())
}

// The web page of each host updates only that host, and names the next.
func TestUpdateOfOneHostAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		visited := []string{"a"}
		for range 5 {
			host, before := visited[len(visited)-1], len(w.log)
			err := w.updateOnly(host)
			for _, action := range w.log[before:] {
				if !strings.HasSuffix(action, " "+host) {
					t.Errorf("the update on %s did %q", host, action)
				}
			}
			next, ok := errors.AsType[*Elsewhere](err)
			if !ok {
				if err != nil {
					t.Fatal(err)
				}
				break
			}
			visited = append(visited, next.Step.Host)
		}
		if fmt.Sprint(visited) != "[a w b a]" {
			t.Errorf("the user was sent to %v; want [a w b a]", visited)
		}
		w.check("one host at a time")
	})
}

// Whichever call fails, repeating the command completes the update, and each host reboots exactly once.
func TestUpdateSurvivesAnyFailedCall(t *testing.T) {
	for _, late := range []bool{false, true} {
		for fails, broken := 1, true; broken; fails++ {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				w.fails, w.late = fails, late
				for range 3 {
					if w.update() == nil {
						break
					}
				}
				broken = w.calls >= fails
				w.check(fmt.Sprintf("call %d fails (late: %v)", fails, late))
			})
		}
	}
}

// The update waits for a host that cannot be drained, and reports the reason to the user.
func TestUpdateReportsBlockedDrain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.owner, w.stays = "b", time.Now().Add(3*time.Minute)
		if err := w.update(); err != nil {
			t.Fatal(err)
		}
		w.check("a guest stays for 3 minutes")
		want := Step{Wait, "b", "its guests are being moved away; no host can take guest g"}
		if n := len(w.steps); !slices.Contains(w.steps, want) || n > 20 {
			t.Errorf("reported %d steps: %v; want %v among them", n, w.steps, want)
		}
	})
}

func TestCancellingTheDrainStopsTheUpdate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.owner, w.stays = "b", time.Now().Add(3*time.Minute)
		w.onStep = func(s Step) {
			if s.Action == Wait && w.hosts["b"].service == plan.Draining {
				w.hosts["b"].service = plan.InService
			}
		}
		if err := w.update(); err == nil || !strings.Contains(err.Error(), "returned b to service") {
			t.Errorf("update() = %v; want it to stop after the drain of b was cancelled", err)
		}
	})
}

func (w *world) check(what string) {
	w.t.Helper()
	restarts := slices.DeleteFunc(slices.Clone(w.log), func(action string) bool {
		return !strings.HasPrefix(action, "restart")
	})
	if fmt.Sprint(restarts) != "[restart w restart b restart a]" {
		w.t.Errorf("%s: %v; want each host restarted once", what, w.log)
	}
	for name, h := range w.hosts {
		if h.Good != "2" || h.service != plan.InService || h.Versions.UpdatingTo != "" {
			w.t.Errorf("%s: %s ends as %+v", what, name, h)
		}
	}
}

func TestHostThatCannotBeEmptiedStaysInService(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.immovable = true
		err := w.update()
		if err == nil || !strings.Contains(err.Error(), "guest g stays") || w.hosts["a"].service != plan.InService {
			t.Errorf("All() = %v, and a is %s; want the reason, and a in service", err, w.hosts["a"].service)
		}
	})
}

func TestUpdateWithoutAblePartnerNeedsForce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.partnerDown = true
		if err := w.update(); !partnerDown(err) || len(w.steps) > 0 {
			t.Errorf("All() = %v after the steps %v; want the gate's refusal before any step", err, w.steps)
		}
		w.force = true
		if err := w.update(); err != nil {
			t.Errorf("with Force, All() = %v; want nil", err)
		}
		w.check("a forced update")
	})
}
