package enrol

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/identity/enrolment"
)

// daemon counts the requests that reach it.
type daemon struct {
	api.Conn
	requests int
}

func (d *daemon) Call(context.Context, *api.Route, []byte) ([]byte, error) {
	d.requests++
	return []byte("{}"), nil
}

func newRelay() (*daemon, func(from, route, body string) int) {
	d := &daemon{}
	server := newServer(func(string, string) api.Conn { return d })
	return d, func(from, route, body string) int {
		r, w := httptest.NewRequest("POST", "/v1/"+route, strings.NewReader(body)), httptest.NewRecorder()
		r.RemoteAddr = from + ":40000"
		server.Handler.ServeHTTP(w, r)
		return w.Code
	}
}

func TestAFloodLocksOutOnlyItsOwnAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, post := newRelay()
		for range 1000 {
			post("10.0.0.9", api.Join.Name, "{}")
		}
		if d.requests != requestBurst {
			t.Errorf("%d requests have reached the daemon; want %d", d.requests, requestBurst)
		}
		if code := post("10.0.0.2", api.Join.Name, "{}"); code != http.StatusOK {
			t.Errorf("another address gets the status %d; want 200", code)
		}
		time.Sleep(requestInterval)
		if code := post("10.0.0.9", api.Join.Name, "{}"); code != http.StatusOK {
			t.Errorf("after a pause, the flooding address gets the status %d; want 200", code)
		}
	})
}

func TestTheRateDoesNotLimitAGrantedDownload(t *testing.T) {
	d, post := newRelay()
	for range 5 * requestBurst {
		post("10.0.0.9", api.GetRelease.Name, "{}")
	}
	if d.requests != 5*requestBurst {
		t.Errorf("%d requests have reached the daemon; want %d", d.requests, 5*requestBurst)
	}
}

func TestOtherRoutesAndLargeRequestsDoNotReachTheDaemon(t *testing.T) {
	d, post := newRelay()
	post("10.0.0.9", api.LogIn.Name, "{}")
	post("10.0.0.9", api.CreateToken.Name, "{}")
	post("10.0.0.9", api.Join.Name, strings.Repeat(" ", enrolment.MaxBody+1))
	if d.requests != 0 {
		t.Errorf("%d requests have reached the daemon; want 0", d.requests)
	}
}

// slowDaemon needs some seconds for each request, and finishes it even if the caller has gone, as the daemon does.
type slowDaemon struct {
	api.Conn
	busy atomic.Int32
}

func (d *slowDaemon) Call(ctx context.Context, _ *api.Route, _ []byte) ([]byte, error) {
	d.busy.Add(1)
	finished, cancel := context.WithCancel(ctx)
	time.AfterFunc(5*time.Second, func() { d.busy.Add(-1); cancel() })
	<-finished.Done()
	return []byte("{}"), ctx.Err()
}

func TestAbortedRequestsCountUntilTheDaemonHasFinishedThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &slowDaemon{}
		server := newServer(func(string, string) api.Conn { return d })
		aborted, abort := context.WithCancel(t.Context())
		abort()
		for round := range 2 {
			for range requestBurst {
				r := httptest.NewRequestWithContext(aborted, "POST", "/v1/"+api.LogInLaptop.Name, strings.NewReader("{}"))
				go server.Handler.ServeHTTP(httptest.NewRecorder(), r)
				synctest.Wait()
			}
			if busy := d.busy.Load(); busy != maxRequests {
				t.Errorf("round %d: one address occupies the daemon with %d requests; want %d", round, busy, maxRequests)
			}
			time.Sleep(time.Minute)
		}
	})
}
