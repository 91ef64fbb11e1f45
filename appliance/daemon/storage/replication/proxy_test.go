package replication

import (
	"context"
	"errors"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"bumpless/migrate/nbd"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// linkTo returns a link whose requests handle answers.
func linkTo(t *testing.T, handle nbd.Handler) *nbd.Client {
	here, there := net.Pipe()
	served := make(chan struct{})
	go func() { _ = nbd.Serve(there, handle); close(served) }()
	link := nbd.NewClient(here)
	t.Cleanup(func() { link.Close(); <-served })
	return link
}

// after returns a handler that answers with err after d.
func after(d time.Duration, err error) nbd.Handler {
	return func(nbd.Request) ([]byte, error) { time.Sleep(d); return nil, err }
}

var oneBlock = extent{length: blockBytes}.request(nbd.WriteZeroes)

func TestWriteBypassesReplicaOnlyAfterItWasGivenUp(t *testing.T) {
	for name, c := range map[string]struct {
		replica nbd.Handler
		lostAt  time.Duration
	}{
		"an error":         {after(time.Second, nbd.ErrNoSpace), time.Second},
		"a late answer":    {after(writeLimit+time.Second, nil), writeLimit},
		"a link that ends": {after(time.Second, errors.New("ended")), writeLimit},
	} {
		synctest.Test(t, func(t *testing.T) {
			p, began := newProxy(), time.Now()
			lost, lose := context.WithCancelCause(t.Context())
			p.set(forwarding, lose)
			p.use(linkTo(t, c.replica))
			answer := make(chan error, 1)
			go func() { answer <- p.write(t.Context(), oneBlock) }()
			if <-lost.Done(); time.Since(began) != c.lostAt {
				t.Errorf("%s: the replica is lost after %v; want %v", name, time.Since(began), c.lostAt)
			}
			if time.Sleep(time.Hour); len(answer) > 0 {
				t.Fatalf("%s: write() = %v before the replica was given up", name, <-answer)
			}
			p.set(refusing, nil)
			if err := <-answer; err != nbd.ErrIO {
				t.Errorf("%s: write() = %v; want %v, so that QEMU records the block", name, err, nbd.ErrIO)
			}
		})
	}
}

func TestWriteIsRepeatedOnTheNextLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newProxy()
		p.set(forwarding, func(err error) { t.Errorf("the replica is lost: %v", err) })
		p.use(linkTo(t, after(time.Second, errors.New("ended"))))
		next := linkTo(t, after(0, nil))
		time.AfterFunc(writeLimit-time.Second, func() { p.use(next) })
		if err := p.write(t.Context(), oneBlock); err != nil {
			t.Errorf("write() = %v; want nil", err)
		}
	})
}

// QEMU queues what does not fit into its window. A replica that answers each request in time can thus still keep a
// guest's write waiting for too long.
func TestBacklogCountsTowardsTheLimit(t *testing.T) {
	for _, c := range []struct {
		depth   int
		latency time.Duration
		lost    bool
	}{{qemuWindow, time.Second + 1, true}, {qemuWindow, slowWrite / 2, false}, {1, time.Second, false}} {
		synctest.Test(t, func(t *testing.T) {
			p, began := newProxy(), time.Now()
			ctx, stop := context.WithTimeout(t.Context(), 3*writeLimit)
			defer stop()
			p.set(forwarding, func(error) { stop() })
			p.use(linkTo(t, after(c.latency, nil)))
			var writers sync.WaitGroup
			for range c.depth {
				writers.Go(func() {
					for p.write(ctx, oneBlock) == nil {
					}
				})
			}
			writers.Wait()
			if lost := time.Since(began) <= writeLimit; lost != c.lost {
				t.Errorf("%d writes at a time, of %v each: lost = %v; want %v", c.depth, c.latency, lost, c.lost)
			}
		})
	}
}

func TestImpatientGuestWaitsOnlyBriefly(t *testing.T) {
	large := extent{length: slowRate / 2}.request(nbd.Write)
	large.Data = make([]byte, large.Length)
	for name, c := range map[string]struct {
		write     nbd.Request
		impatient bool
		lostAt    time.Duration
	}{
		"a small write":           {oneBlock, true, briefLimit},
		"a large write":           {large, true, briefLimit + time.Second/2},
		"a guest that fails over": {oneBlock, false, writeLimit},
	} {
		synctest.Test(t, func(t *testing.T) {
			p, began := newProxy(), time.Now()
			p.impatient = func() bool { return c.impatient }
			lost, lose := context.WithCancelCause(t.Context())
			p.set(forwarding, lose)
			answer := make(chan error, 1)
			go func() { answer <- p.write(t.Context(), c.write) }()
			if <-lost.Done(); time.Since(began) != c.lostAt {
				t.Errorf("%s: the replica is lost after %v; want %v", name, time.Since(began), c.lostAt)
			}
			if time.Sleep(time.Hour); len(answer) > 0 {
				t.Errorf("%s: write() = %v before the replica was given up", name, <-answer)
			}
		})
	}
}
