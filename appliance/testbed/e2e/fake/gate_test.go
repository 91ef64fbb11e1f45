package fake

import (
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/evidence"
	"bumpless/appliance/identity/pki"
	. "bumpless/appliance/testbed"
	"bumpless/ha/replicated"
)

// supervisedPartners configures two redundant guests whose GOOSE streams the hosts supervise. Each takes the given time
// to boot.
func supervisedPartners(boot1, boot2 time.Duration) func(*ClusterOptions) {
	return func(o *ClusterOptions) {
		o.Guests = []GuestOptions{FakeGuest(1, hostA), FakeGuest(2, hostB)}
		for i, boot := range []time.Duration{boot1, boot2} {
			g := &o.Guests[i]
			g.Group, g.Streams, g.Settings.BootDelay = "bay-1", true, boot
		}
	}
}

// awaitConditions waits until every host reports the given conditions of prot1 and prot2.
func (c *fakeCluster) awaitConditions(prot1, prot2 api.Condition) {
	c.t.Helper()
	for _, host := range c.Options().Hosts {
		c.status(host, fmt.Sprintf("the conditions %s and %s", prot1, prot2), func(s api.Status) bool {
			return len(s.Guests) == 2 && s.Guests[0].Condition == prot1 && s.Guests[1].Condition == prot2
		})
	}
}

func TestE2ELastProtectionIsInterruptedOnlyByForce(t *testing.T) {
	c := newFakeCluster(t, supervisedPartners(0, time.Hour), func(o *ClusterOptions) {
		o.EditSite = func(site string) string {
			return strings.ReplaceAll(site, "    budget_ms:", "    boot_timeout_s: 1\n    failover: auto\n    budget_ms:")
		}
	})
	from := c.awaitFrame(hostA, 1).At
	c.awaitConditions(api.ConditionAble, api.ConditionSilent)

	requests := map[*api.Route]map[string]any{
		api.Move.Route:               {"guest": guest1, "to": hostB},
		api.StopGuest.Route:          {"guest": guest1},
		api.RestartGuest.Route:       {"guest": guest1},
		api.CreateBackup.Route:       {"guest": guest1},
		api.Drain.Route:              {"host": hostA},
		api.RunDrill.Route:           {"kind": "link", "target": hostA},
		api.RunDisruptiveDrill.Route: {"kind": "failover", "target": guest1},
	}
	var all sync.WaitGroup
	var operating sync.Mutex // a host checks one drill or backup at a time
	for _, route := range api.Routes() {
		// Revoking a certificate that is in use always needs --force, so it is tested separately below. A restore needs
		// a backup, so TestE2EGuestIsBackedUpWhileItWritesAndIsRestored tests its refusal.
		if !route.Gated || route == api.Revoke.Route || route == api.Restore.Route {
			continue
		}
		if requests[route] == nil {
			t.Fatalf("the test has no request for the gated route %s", route.Name)
		}
		for _, dryRun := range []bool{true, false} {
			requests[route]["dry_run"] = dryRun
			request, err := json.Marshal(requests[route])
			must(t, err)
			all.Go(func() {
				var err error
				if conn := c.Client(hostB); route.Operation != "" {
					operating.Lock()
					defer operating.Unlock()
					err = conn.Watch(t.Context(), route, request, func([]byte) error { return nil })
				} else {
					_, err = conn.Call(t.Context(), route, request)
				}
				var r *api.Refusal
				if !errors.As(err, &r) || r.Code != string(replicated.PartnerDown) || !strings.Contains(r.Text, "prot2") ||
					!strings.Contains(r.Text, FakeRef(2)) || !strings.Contains(r.Text, "--force") {
					t.Errorf("%s %s = %v; want a refusal with the partner, its stream and --force", route.Name, request, err)
				}
			})
		}
	}
	all.Wait()
	serial, err := pki.SerialOf(filepath.Join(c.PKIDir(), hostA+".crt"))
	must(t, err)
	a, err := api.Revoke.Call(within(t), c.Client(hostA), api.RevokeRequest{Serial: serial, Force: true, DryRun: true})
	if err != nil || !strings.Contains(a.Text, "prot2") {
		t.Errorf("a forced revocation = %q, %v; want a warning about prot2", a.Text, err)
	}
	c.expect("moves to host-b", hostB, "host", "drain", hostA, "--force", "--dry-run")
	c.undisturbed(1, from)

	c.expect("prot2 is off", hostA, "guest", "stop", "prot2", "--now") // it protects nothing
	c.expectRefusal("a user has stopped it", hostB, "guest", "stop", guest1, "--now")
	c.expect("WARNING: root@host-b passed --force", hostB, "guest", "stop", guest1, "--now", "--force")
	events, err := api.ListEvents.Call(within(t), c.Client(hostA), api.EventsRequest{})
	must(t, err)
	if !slices.ContainsFunc(events, func(e api.Event) bool { return e.Kind == replicated.EventGateForced }) {
		t.Errorf("no event records the use of --force: %+v", events)
	}
	o := c.awaitRecord(hostA, evidence.Forced).Override
	if o == nil || o.By.Name != "root@host-b" || !strings.Contains(o.Text, "prot2") {
		t.Errorf("the record has the override %+v; want the user and the partner", o)
	}
}

func TestE2EOnlyOneOfTwoSimultaneousRestartsPasses(t *testing.T) {
	c := newFakeCluster(t, supervisedPartners(5*time.Second, 5*time.Second))
	c.awaitConditions(api.ConditionAble, api.ConditionAble)
	var errs [2]error
	var both sync.WaitGroup
	for i, host := range []string{hostA, hostB} {
		both.Go(func() {
			request := api.PowerRequest{Guest: fmt.Sprint("prot", i+1)}
			_, errs[i] = api.RestartGuest.Call(t.Context(), c.Client(host), request)
		})
	}
	both.Wait()
	if (errs[0] == nil) == (errs[1] == nil) {
		t.Errorf("the restarts return %v and %v; want exactly one to be refused", errs[0], errs[1])
	}
}
