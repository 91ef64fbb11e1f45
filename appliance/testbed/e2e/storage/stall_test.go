package storage

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/e2e"
)

// writesInTime writes a block as the guest would, and fails the test unless that takes at most the documented 6 s.
func (l *diskLab) writesInTime(host string, offset int64, fill byte) {
	l.t.Helper()
	if limit := e2e.Limit(6 * time.Second); !l.write(host, "vm", offset, fill, limit) {
		l.t.Fatalf("a write is not acknowledged within %v", limit)
	}
}

// writesAtOnce is like writesInTime for a guest that stays pinned, which waits for about 0.5 s.
func (l *diskLab) writesAtOnce(host string, offset int64, fill byte) {
	l.t.Helper()
	if limit := e2e.Limit(time.Second); !l.write(host, "vm", offset, fill, limit) {
		l.t.Fatalf("a write is not acknowledged within %v", limit)
	}
}

// The replica's server responds, but its disk takes seconds for each write. The replica must be dropped.
func TestE2ESlowReplicaIsLostBeforeTheWriteCompletes(t *testing.T) {
	tools := t.TempDir()
	real, err := exec.LookPath("qemu-nbd")
	must(t, err)
	slow := filepath.Join(tools, "slow")
	script := fmt.Sprintf(`#!/bin/sh
[ -e %s ] || exec %s "$@"
exec %[2]s "$1" "$3" --image-opts driver=null-co,size=16M,latency-ns=20000000000
`, slow, real)
	must(t, os.WriteFile(filepath.Join(tools, "qemu-nbd"), []byte(script), 0o700))
	t.Setenv("PATH", tools+":"+os.Getenv("PATH"))
	l := newDiskLab(t, nil)
	l.replicated(16, 16)
	must(t, os.WriteFile(slow, nil, 0o600))
	must(t, l.Bed.Host(hostB).KillDaemon(within(t))) // so that the image is reopened
	must(t, l.StartDaemon(hostB))
	l.writesInTime(hostA, 1<<20, 0x22)
	if g := l.await(hostA, "vm", "runs", labRuns); g.Replica.InSync {
		t.Error("the replica is in sync after a write that it lacks was acknowledged")
	}
}

// The replica's server is drained while the daemon on the guest's server restarts, as happens during updates.
func TestE2ENewDaemonGivesUpTheReplicaOnADrainedServer(t *testing.T) {
	l := newDiskLab(t, nil)
	here, there := hostB, hostA // host-a bootstrapped the cluster and is the leader
	l.image(here, labDisk, 16, 16, 0x11)
	l.do(here, "guest", "add", l.file(labGuest("vm", labLocal(16, true))))
	l.await(here, "vm", "has a replica in sync", labInSync)
	must(t, l.Bed.Host(here).KillDaemon(within(t)))
	_, err := api.Drain.Call(within(t), l.Client(there), api.HostRequest{Host: there, Force: true})
	must(t, err)
	must(t, l.StartDaemon(here))
	l.writesInTime(here, 1<<20, 0x22)
}

// A guest whose replica is out of sync is pinned, so it outlives its daemon. Its writes must go on while the daemon is
// dead or hangs, and must reach the replica later without a comparison.
func TestE2EGuestWritesWithoutItsDaemon(t *testing.T) {
	l := newDiskLab(t, nil)
	before := l.replicated(16, 16)
	l.do(hostA, "host", "drain", hostB, "--force")
	l.await(hostA, "vm", "is pinned", func(g api.Guest) bool {
		_, err := os.Stat(filepath.Join(l.instanceDir(hostA, "vm"), "isolated"))
		return g.Failover == "pinned" && err == nil
	})
	a := l.Bed.Host(hostA)
	must(t, a.KillDaemon(within(t)))
	l.writesInTime(hostA, 1<<20, 0x22)

	pid, err := a.StartDaemon(within(t), l.Options().Binary, "run", "--host-file", HostFile, "--host", hostA)
	must(t, err)
	l.await(hostA, "vm", "runs", labRuns)
	l.writesInTime(hostA, 2<<20, 0x23)
	_, err = a.Exec(within(t), "sh", "-c", fmt.Sprint("kill -STOP ", pid))
	must(t, err)
	l.writesInTime(hostA, 3<<20, 0x24)

	_ = a.KillDaemon(within(t)) // the holder has normally killed it
	must(t, l.StartDaemon(hostA))
	l.await(hostA, "vm", "runs", labRuns)
	l.do(hostB, "host", "resume", hostB)
	g := l.await(hostA, "vm", "has a replica in sync", labInSync)
	if g.Epoch != before.Epoch {
		t.Errorf("the guest was restarted (epoch %d, then %d)", before.Epoch, g.Epoch)
	}
	l.replicaEquals()
}

// A pinned guest keeps writing when the cluster state cannot learn that its replica lacks the writes. The replica must
// get them afterwards, although it has counted as in sync all the time.
func TestE2EPinnedGuestWritesWithoutDaemonOrQuorum(t *testing.T) {
	l := newDiskLab(t, nil)
	l.image(hostA, labDisk, 16, 16, 0x11)
	l.do(hostA, "guest", "add", l.file(labGuest("vm", labLocal(16, true), "failover: pinned")))
	resynchronised := func(losses int) {
		l.await(hostA, "vm", "has a replica in sync", func(g api.Guest) bool {
			return g.Replica != nil && g.Replica.InSync && g.Replica.Progress.ResyncBytes > 0 && l.losses() >= losses
		})
		l.await(hostA, "vm", "is still in sync", func(g api.Guest) bool { return g.Replica.InSync })
		l.replicaEquals()
	}
	resynchronised(0)

	a := l.Bed.Host(hostA)
	must(t, a.KillDaemon(within(t)))
	l.writesAtOnce(hostA, 1<<20, 0x22)
	pid, err := a.StartDaemon(within(t), l.Options().Binary, "run", "--host-file", HostFile, "--host", hostA)
	must(t, err)
	resynchronised(1)

	// The daemon hangs, and continues before the holder has killed it, unless the machine is very slow.
	_, err = a.Exec(within(t), "sh", "-c", fmt.Sprint("kill -STOP ", pid))
	must(t, err)
	l.writesAtOnce(hostA, 3<<20, 0x24)
	if _, err = a.Exec(within(t), "sh", "-c", fmt.Sprint("kill -CONT ", pid)); err != nil {
		must(t, l.StartDaemon(hostA))
	}
	resynchronised(2)

	for _, lan := range []string{LANA, LANB} {
		must(t, l.Bed.Stall(hostA, lan))
	}
	l.writesAtOnce(hostA, 2<<20, 0x23)
	for _, lan := range []string{LANA, LANB} {
		must(t, l.Bed.Heal(hostA, lan))
	}
	resynchronised(3)
}
