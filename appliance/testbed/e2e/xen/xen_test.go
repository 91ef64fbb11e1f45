package xen

import (
	"context"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"bumpless/appliance/testbed/repo"
	. "bumpless/appliance/testbed/xen"
)

// bootHosts boots the hosts concurrently, and switches them off when the test ends.
func bootHosts(t *testing.T, options ...Options) []*Host {
	t.Helper()
	root, err := filepath.Abs(repo.Root())
	if err != nil {
		t.Fatal(err)
	}
	t.Chdir(root) // Prepare compiles Go packages
	out := filepath.Join(root, "out/xen")
	parts, err := Prepare(t.Context(), "out/cache", out, func(step string) { t.Log(step) })
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	hosts, errs := make([]*Host, len(options)), make([]error, len(options))
	var wait sync.WaitGroup
	for i, o := range options {
		o.Log = filepath.Join(out, o.Name+".log")
		wait.Go(func() {
			hosts[i], errs[i] = Start(ctx, parts, o)
		})
	}
	wait.Wait()
	for i, h := range hosts {
		if h != nil {
			t.Cleanup(h.Kill)
		}
		if errs[i] != nil {
			log, _ := os.ReadFile(filepath.Join(out, options[i].Name+".log"))
			t.Fatalf("%v\n%s", errs[i], log[max(0, len(log)-3000):])
		}
	}
	return hosts
}

// awaitBeat waits until the guest has verified all its memory since the status line last.
func awaitBeat(t *testing.T, h *Host, guest string, last Beat, wait time.Duration) Beat {
	t.Helper()
	var b Beat
	var err error
	for end := time.Now().Add(wait); time.Now().Before(end); time.Sleep(500 * time.Millisecond) {
		// The guest checks its two memory regions in separate passes. For each region, wait for the pass in progress
		// and for one complete pass.
		if b, err = h.LastBeat(t.Context(), guest); err == nil && b.Passes >= last.Passes+4 {
			return b
		}
	}
	log, _ := h.Run(t.Context(), "xl list; tail -c 2000 /var/log/xen/console/guest-"+guest+"*.log; cat /var/log/errors")
	t.Fatalf("guest %s has not verified its memory on %s within %v: %v, %+v\n%s", guest, h.Name, wait, err, b, log)
	return b
}
