// Package e2e has the helpers that the end-to-end tests share. The tests are in the folders below:
//
//	fake     whole sites whose guests are a fake QEMU
//	qemu     real QEMU and real guests
//	image    the appliance image and other emulated servers
//	xen      emulated Xen hosts
package e2e

import (
	"context"
	"errors"
	"net/url"
	"os"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/api/rpc"
	"bumpless/appliance/testbed"
	"bumpless/appliance/testbed/repo"
)

// Names of hosts and guests.
const (
	HostA  = "host-a"
	HostB  = "host-b"
	HostC  = "host-c"
	Guest1 = "prot1"
	Guest2 = "prot2"
)

// Must ends the test if err is not nil.
func Must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Within returns a context for one request. It expires after a minute.
func Within(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	t.Cleanup(cancel)
	return ctx
}

// WaitFor polls ok until it is true, and ends the test if that takes more than a minute.
func WaitFor(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		if ok() {
			return
		}
	}
	t.Fatalf("waited a minute for %s", what)
}

// GuestFile returns the path of a file that `make guest` builds.
func GuestFile(t *testing.T, name string) string {
	t.Helper()
	path := repo.Path("out/cache", name)
	if _, err := os.Stat(path); err != nil {
		t.Fatalf("%v: run `make guest`", err)
	}
	return path
}

// NewBed builds a test bed whose hosts run no daemons, and closes it when the test ends.
func NewBed(t *testing.T, o testbed.Options) *testbed.Bed {
	t.Helper()
	o.Dir = t.TempDir()
	b, err := testbed.New(o)
	Must(t, err)
	t.Cleanup(func() {
		if err := b.Close(); err != nil {
			t.Error(err)
		}
	})
	return b
}

// StartCluster starts a cluster in a new folder, and closes it when the test ends. The functions in more may change
// the options after Dir and Binary are set. Unless Off or Blank is set, it waits until all hosts are members.
func StartCluster(t *testing.T, o testbed.ClusterOptions, more ...func(*testbed.ClusterOptions)) *testbed.Cluster {
	t.Helper()
	o.Binary = Program(Bumpless)
	var err error
	o.Dir, err = os.MkdirTemp("", "bl-") // keep it short: a socket path is limited to 108 bytes
	Must(t, err)
	t.Cleanup(func() { os.RemoveAll(o.Dir) })
	for _, f := range more {
		f(&o)
	}
	c, err := testbed.NewCluster(o)
	Must(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			dir := repo.Path("out/test/logs")
			if err := errors.Join(os.MkdirAll(dir, 0o755), c.SaveLogs(dir, url.PathEscape(t.Name()))); err != nil {
				t.Log(err)
			}
			t.Logf("the daemons' logs are in %s; they end with:%s", dir, c.Logs())
		}
		if err := c.Close(); err != nil {
			t.Error(err)
		}
	})
	if !o.Off && !o.Blank {
		for _, host := range o.Hosts {
			AwaitMember(t, c, host)
		}
	}
	return c
}

// AwaitMember waits until the host knows a leader, sees all hosts vote and, if it is a server, has a lease.
func AwaitMember(t *testing.T, c *testbed.Cluster, host string) {
	t.Helper()
	witness := strings.HasPrefix(host, testbed.WitnessHost)
	_, err := c.Wait(time.Minute, host+" to be a full member", func(s api.Status) bool {
		return s.Host == host && s.Leader != "" && Votes(s) == len(c.Options().Hosts) && (witness || s.LeaseLeftS > 0)
	})
	Must(t, err)
}

// Drill runs a drill to its end and returns the last line of its output.
func Drill(t *testing.T, k *rpc.Client, r api.DrillRequest) (last api.Progress) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	began := time.Now()
	err := r.Endpoint().Call(ctx, k, r, func(l api.Progress) {
		t.Logf("%5.1f s  %s", time.Since(began).Seconds(), l.Text)
		last = l
	})
	if last.Record == "" { // otherwise the caller checks the verdict
		Must(t, err)
	}
	return last
}

// AwaitStream waits until the host reports the given state for the first of the guest's supervised network streams.
func AwaitStream(t *testing.T, c *testbed.Cluster, host, guest, state string) api.StreamStatus {
	t.Helper()
	var last []api.GuestStreams
	var err error // the host may not know the guest yet
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		last, err = api.ListStreams.Call(Within(t), c.Client(host), api.StreamsRequest{Guest: guest})
		if err == nil && len(last) > 0 && len(last[0].Streams) > 0 && last[0].Streams[0].State == state {
			return last[0].Streams[0]
		}
	}
	t.Fatalf("streams on %s = %+v, %v; want %s", host, last, err, state)
	return api.StreamStatus{}
}

// BothLANs calls do for the host's links to LAN A and LAN B.
func BothLANs(host string, do func(host, lan string) error) error {
	return errors.Join(do(host, testbed.LANA), do(host, testbed.LANB))
}

// Votes returns the number of hosts that vote.
func Votes(s api.Status) (n int) {
	for _, h := range s.Hosts {
		if h.Votes {
			n++
		}
	}
	return n
}
