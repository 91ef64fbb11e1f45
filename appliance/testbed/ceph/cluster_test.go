package ceph

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/testbed"
	"bumpless/appliance/testbed/protection"
	"bumpless/appliance/testbed/repo"
)

func TestMain(m *testing.M) {
	testbed.Enter()
	os.Exit(m.Run())
}

const (
	hostA, hostB = "host-a", "host-b"
	guest        = "prot1"
	diskMiB      = 4
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// site is a cluster with one guest whose only disk is a Ceph RBD image.
type site struct {
	*testing.T
	*testbed.Cluster
	ref string // the guest's GOOSE control block reference
}

func newSite(t *testing.T) *site {
	dir, err := os.MkdirTemp("", "cl") // keep it short: a socket path is limited to 108 bytes
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	binary := filepath.Join(dir, "bumpless")
	if out, err := exec.Command("go", "build", "-o", binary, "bumpless/appliance").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	cache, err := filepath.Abs(repo.Root() + "/out/cache")
	must(t, err)
	if _, err := os.Stat(filepath.Join(cache, "guest-vmlinuz")); err != nil {
		t.Fatalf("the protection guest is missing (%v): run `make guest`", err)
	}
	storage, err := Prepare(filepath.Join(dir, "ceph"))
	must(t, err)
	t.Cleanup(func() { must(t, storage.Close()) })
	settings := protection.Defaults()
	settings.DiskMiB, settings.DiskWritesPerS, settings.Dirty = diskMiB, 100, nil
	c, err := testbed.NewCluster(testbed.ClusterOptions{
		Dir:             dir,
		Binary:          binary,
		Kernel:          filepath.Join(cache, "guest-vmlinuz"),
		Initrd:          filepath.Join(cache, "guest-initrd"),
		Hosts:           []string{hostA, hostB, testbed.WitnessHost},
		Timing:          testbed.DefaultTiming(),
		LinkBitsPerS:    1_000_000_000,
		Policy:          "bumpless",
		MarginMs:        100,
		ResumeLatencyMs: testbed.ResumeLatencyMs,
		Guests: []testbed.GuestOptions{
			{Name: guest, MemoryMiB: 160, BudgetMs: 1200, Preferred: hostA, Settings: settings},
		},
		EditSite: func(file string) string {
			name := "  - name: " + guest + "\n"
			disks := "    disks: [{path: rbd:" + Pool + "/" + guest + ", kind: shared, ceph_user: " + User + "}]\n"
			return strings.Replace(file, name, name+disks, 1)
		},
		BeforeStart: func(_ *testbed.Cluster, host string) error {
			if host != hostA {
				return nil
			}
			return storage.Start(t.Context(), map[string]int{guest: diskMiB})
		}})
	must(t, err)
	t.Cleanup(func() { must(t, c.Close()) })
	return &site{t, c, settings.GocbRef}
}

// written waits until the guest on the given host has written to its disk and has verified the entire disk twice,
// all after the time from.
func (s *site) written(host string, from time.Time) testbed.Sighting {
	s.Helper()
	first, err := s.Observer.Wait(s.ref, time.Minute, func(x testbed.Sighting) bool {
		return x.At.After(from) && x.Source == host && x.Report.DiskWritten > 0
	})
	must(s.T, err)
	last, err := s.Observer.Wait(s.ref, time.Minute, func(x testbed.Sighting) bool {
		return x.Report.DiskPasses >= first.Report.DiskPasses+2
	})
	must(s.T, err)
	if last.Report.DiskCorrupt != 0 || last.Report.CorruptPages != 0 || last.Source != host {
		s.Fatalf("the guest on %s reports %+v; want nothing corrupt, on %s", last.Source, last.Report, host)
	}
	return last
}

// longestWriteStall returns the longest time in which the guest reported no completed disk write, starting from the
// given GOOSE frame of the guest.
func (s *site) longestWriteStall(since testbed.Sighting) (longest time.Duration) {
	last := since
	for _, x := range s.Observer.Between(s.ref, since.At, time.Now()) {
		if x.Report.DiskWritten != last.Report.DiskWritten {
			last = x
		}
		longest = max(longest, x.At.Sub(last.At))
	}
	return longest
}

func (s *site) move(to string) (last api.Progress) {
	s.Helper()
	ctx, cancel := context.WithTimeout(s.Context(), time.Minute)
	defer cancel()
	accepted, err := api.Move.Call(ctx, s.Client(to), api.MoveRequest{Guest: guest, To: to})
	must(s.T, err)
	must(s.T, api.WatchOperation.Call(ctx, s.Client(to), api.OperationRequest{ID: accepted.Operation},
		func(p api.Progress) {
			if p.Outcome != "" {
				last = p
			}
		}))
	return last
}

func TestE2ECephDiskKeepsWritesInMoveAndFailover(t *testing.T) {
	began := time.Now()
	s := newSite(t)
	t.Logf("%5.1f s  the site is up", time.Since(began).Seconds())
	before := s.written(hostA, began)
	t.Logf("%5.1f s  the guest has %d writes on its disk", time.Since(began).Seconds(), before.Report.DiskWritten)
	if last := s.move(hostB); last.Outcome != "moved" {
		t.Fatalf("the move ended %q (%s); want moved", last.Outcome, last.Reason)
	}
	moved := s.written(hostB, time.Now())
	if still := s.longestWriteStall(before); still > 5*time.Second {
		t.Errorf("the guest's writes stalled for %v during the move; want Ceph's lock handed over", still)
	}
	if moved.Report.BootID != before.Report.BootID || moved.Report.DiskWritten <= before.Report.DiskWritten {
		t.Errorf("after the move the guest reports %+v; want the same boot and more than %d writes",
			moved.Report, before.Report.DiskWritten)
	}
	t.Logf("%5.1f s  moved, and %d writes", time.Since(began).Seconds(), moved.Report.DiskWritten)

	must(t, s.Bed.PowerCut(hostB))
	cut := time.Now()
	last, _ := s.Observer.Last(s.ref)
	after := s.written(hostA, cut)
	if after.Report.BootID == before.Report.BootID || after.Report.DiskWritten < last.Report.DiskWritten {
		t.Errorf("after the failover the guest reports %+v; want a new boot and all %d acknowledged writes",
			after.Report, last.Report.DiskWritten)
	}
	t.Logf("%5.1f s  failed over %.1f s after the power cut, with %d writes of %d",
		time.Since(began).Seconds(), after.At.Sub(cut).Seconds(), after.Report.DiskWritten, last.Report.DiskWritten)
}
