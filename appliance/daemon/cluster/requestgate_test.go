package cluster

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// fakeLeader is a commandGate backed by an in-memory state machine that takes 10 ms to apply a command.
type fakeLeader struct {
	commandGate
	mu        sync.Mutex
	log       replicated.State
	committed []replicated.Command
}

func newFakeLeader(hosts ...string) *fakeLeader {
	l := &fakeLeader{log: replicated.NewState()}
	l.timeout = ProposeTimeout
	for _, name := range hosts {
		l.log.Hosts[name] = replicated.Host{Name: name, Role: replicated.Server, Service: plan.InService}
	}
	l.term = func() uint64 { return 7 }
	l.votes = func() map[string]bool { return nil }
	l.unreachable = func() []string { return nil }
	l.state = func() replicated.State { l.mu.Lock(); defer l.mu.Unlock(); return l.log }
	l.commandGate.propose = func(ctx context.Context, c replicated.Command) (replicated.Result, error) {
		time.Sleep(10 * time.Millisecond)
		if ctx.Err() != nil {
			return replicated.Result{}, ctx.Err()
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		l.committed = append(l.committed, c)
		next, r := replicated.Apply(l.log, c)
		l.log = next
		return r, nil
	}
	return l
}

func drainCommand(host string) replicated.Command {
	return replicated.Command{
		By:             replicated.Requester{Name: "olga", Role: "OPERATOR"},
		SetMaintenance: &replicated.SetMaintenance{Host: host, On: true},
	}
}

func TestLeaderAcceptsOnlyOneOfConcurrentDrains(t *testing.T) {
	l := newFakeLeader("host-a", "host-b", "host-c")
	gone, leave := context.WithCancel(context.Background())
	leave() // simulate callers that disconnect before their command is applied
	var wait sync.WaitGroup
	results := make([]replicated.Result, 3)
	for i, host := range []string{"host-a", "host-b", "host-c"} {
		wait.Add(1)
		go func() {
			defer wait.Done()
			r, err := l.submit(gone, drainCommand(host))
			if err != nil {
				t.Errorf("submit(drain %s) = %v; want an answer", host, err)
			}
			results[i] = r
		}()
	}
	wait.Wait()
	refused := 0
	for _, r := range results {
		if r.Code == replicated.NoQuorum {
			refused++
		}
	}
	if refused != 2 || len(l.committed) != 1 || l.committed[0].Term != 7 {
		t.Errorf("results %+v, committed %+v; want one drain committed, in term 7, and two refused", results,
			l.committed)
	}
}

func TestDrainCheckCountsUnreachableHosts(t *testing.T) {
	l := newFakeLeader("host-a", "host-b", "witness")
	l.unreachable = func() []string { return []string{"host-a"} }
	r, err := l.submit(context.Background(), drainCommand("witness"))
	if err != nil || r.Code != replicated.NoQuorum || !strings.Contains(r.Text, "host-a not answering") {
		t.Errorf("submit(drain witness) = %+v, %v; want it refused since host-a does not answer", r, err)
	}
}

func TestHostIsUnreachableAfterOneLease(t *testing.T) {
	lastContacts := map[string]float64{"host-a": 60, "host-c": 4, "host-b": 5, "host-d": 3}
	if got, want := longerThan(3*time.Second, lastContacts,
		"host-a"), []string{"host-b", "host-c"}; !slices.Equal(got, want) {
		t.Errorf("longerThan() = %q; want %q", got, want)
	}
}

func TestOnlyTheVoterOfAnIncompleteSiteCannotBeDrained(t *testing.T) {
	for _, hosts := range [][]string{{"host-a", "host-b"}, {"host-a", "host-b", "not-started"}} {
		for host, want := range map[string]replicated.Code{"host-a": replicated.NoQuorum, "host-b": ""} {
			l := newFakeLeader(hosts...)
			l.votes = func() map[string]bool { return map[string]bool{"host-a": true} }
			if r, err := l.submit(t.Context(), drainCommand(host)); err != nil || r.Code != want {
				t.Errorf("drain of %s among %v = %+v, %v; want the code %q", host, hosts, r, err, want)
			}
		}
	}
}
