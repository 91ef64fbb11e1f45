package fake

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/api/rpc"
	. "bumpless/appliance/testbed"
)

// definitionOf returns the definition of fake guest number n.
func definitionOf(n int) string {
	g := FakeGuest(n, "")
	return fmt.Sprintf(
		"name: %s\nmemory_mib: %d\nbudget_ms: %d\nkernel: /dev/null\ninitrd: /dev/null\ncmdline: %q\n"+
			"mac: 52:54:00:00:02:%02x\n",
		g.Name, g.MemoryMiB, g.BudgetMs, g.Settings.CommandLine(), n)
}

// request calls the API on host-a, and retries while a new site refuses the request with "update-required".
func (c *fakeCluster) request(what string, give func(context.Context, *rpc.Client) (api.Accepted, error)) api.Accepted {
	c.t.Helper()
	for {
		a, err := give(within(c.t), c.Client(hostA))
		refused := (*api.Refusal)(nil)
		if errors.As(err, &refused) && refused.Code == "update-required" {
			time.Sleep(500 * time.Millisecond)
			continue
		}
		if err != nil {
			c.t.Fatalf("%s: %v%s", what, err, c.Logs())
		}
		return a
	}
}

func (c *fakeCluster) addGuest(request api.GuestRequest) api.Accepted {
	c.t.Helper()
	return c.request("add", func(ctx context.Context, to *rpc.Client) (api.Accepted, error) {
		return api.AddGuest.Call(ctx, to, request)
	})
}

func (c *fakeCluster) power(guest string, to api.Endpoint[api.PowerRequest, api.Accepted]) {
	c.t.Helper()
	c.request(to.Name, func(ctx context.Context, client *rpc.Client) (api.Accepted, error) {
		return to.Call(ctx, client, api.PowerRequest{Guest: guest, GraceMs: 60_000})
	})
}

// waitFor waits until ok accepts the guest's status, and returns that status.
func (c *fakeCluster) waitFor(what, guest string, ok func(api.Guest) bool) api.Guest {
	c.t.Helper()
	var found api.Guest
	_, err := c.Wait(time.Minute, guest+" "+what, func(s api.Status) bool {
		for _, g := range s.Guests {
			if g.Name == guest && ok(g) {
				found = g
				return true
			}
		}
		return false
	})
	must(c.t, err)
	return found
}

// The test adds a guest through the API and lets it fail over after a power cut. It then restarts, stops and removes
// the guest, and reuses its name.
func TestE2EGuestLifecycleThroughTheAPI(t *testing.T) {
	c := newFakeCluster(t)
	c.awaitFrame(hostA, 1)
	add := api.GuestRequest{Definition: definitionOf(2), File: "prot2.yaml"}
	if a := c.addGuest(add); !slices.Equal(a.Plan, []string{"host-a and host-b can run it"}) {
		t.Errorf("the answer to add = %+v; want both servers named", a)
	}
	first := c.waitFor("runs", "prot2", func(g api.Guest) bool { return g.Owner != "" })
	c.awaitFrame(first.Owner, 2)

	c.power("prot2", api.RestartGuest) // the fake QEMU obeys the power button
	again := c.waitFor("has restarted", "prot2", func(g api.Guest) bool { return g.Epoch > first.Epoch })
	if again.Owner != first.Owner {
		t.Errorf("restarted on %s; want %s, where it was", again.Owner, first.Owner)
	}
	c.awaitFrame(again.Owner, 2)

	must(t, c.Bed.PowerCut(hostB))
	c.awaitFrame(hostA, 2)

	c.power("prot2", api.StopGuest)
	off := c.waitFor("is off", "prot2", func(g api.Guest) bool { return len(g.MayRun) == 0 })
	c.request("remove", func(ctx context.Context, to *rpc.Client) (api.Accepted, error) {
		return api.RemoveGuest.Call(ctx, to, api.GuestActionRequest{Guest: "prot2"})
	})
	c.addGuest(add)
	if back := c.waitFor("runs", "prot2", func(g api.Guest) bool { return g.Owner != "" }); back.Epoch <= off.Epoch {
		t.Errorf("a new guest of that name begins at epoch %d; want one above %d", back.Epoch, off.Epoch)
	}
	c.awaitFrame(hostA, 2)

	if _, err := api.AddGuest.Call(within(t), c.Client(hostA), api.GuestRequest{Definition: definitionOf(1),
		File: "f"}); err == nil || !strings.Contains(err.Error(), "already exists") {
		t.Errorf("add a guest of the site file = %v; want it refused", err)
	}
}

// A move to a server that lacks the guest's kernel and one of its networks is refused immediately, with advice on
// how to fix that. After the fix the move is allowed.
func TestE2EAMoveToAServerThatCannotRunTheGuestIsRefused(t *testing.T) {
	const kernel = DiskDir + "/vmlinuz"
	complete := func(c *Cluster, host string) error {
		_, err := c.Bed.Host(host).Exec(within(t), "sh", "-c",
			"echo >"+kernel+" && ip link add br-proc type bridge stp_state 0 forward_delay 0 && ip link set br-proc up")
		return err
	}
	c := newFakeCluster(t, func(o *ClusterOptions) {
		o.Kernel = kernel
		o.EditSite = func(site string) string {
			site = strings.ReplaceAll(site, "    role: server\n",
				"    role: server\n    networks: {process: br-proc}\n")
			return strings.Replace(site, "    budget_ms:",
				"    ports: [{mac: \"52:54:00:00:02:01\", network: process}]\n    budget_ms:", 1)
		}
		o.BeforeStart = func(c *Cluster, host string) error {
			if host != hostA {
				return nil
			}
			return complete(c, host)
		}
	})
	c.awaitFrame(hostA, 1)
	from := time.Now()
	for _, asked := range []string{hostA, WitnessHost} {
		_, err := api.Move.Call(within(t), c.Client(asked), api.MoveRequest{Guest: "prot1", To: hostB})
		var refused *api.Refusal
		if !errors.As(err, &refused) || refused.Code != "missing-prerequisite" {
			t.Fatalf("a move to host-b, requested on %s = %v; want missing-prerequisite", asked, err)
		}
		t.Log(refused.Text)
		for _, want := range []string{"host host-b cannot run guest prot1",
			kernel + ": no such file or directory (copy it there)", "bridge br-proc does not exist (create it there"} {
			if !strings.Contains(refused.Text, want) {
				t.Errorf("the refusal is %q; want it to contain %q", refused.Text, want)
			}
		}
	}
	events, err := api.ListEvents.Call(within(t), c.Client(hostA), api.EventsRequest{})
	must(t, err)
	if i := slices.IndexFunc(events, func(e api.Event) bool { return e.Move != "" }); i >= 0 {
		t.Errorf("a refused move has begun: %+v", events[i])
	}
	c.undisturbed(1, from)

	must(t, complete(c.Cluster, hostB))
	_, err = api.Move.Call(within(t), c.Client(hostA), api.MoveRequest{Guest: "prot1", To: hostB, DryRun: true})
	must(t, err)
}
