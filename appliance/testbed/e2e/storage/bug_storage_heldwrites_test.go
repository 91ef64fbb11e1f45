//go:build knownbugs

package storage

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"bumpless/appliance/api"
)

// maxWriteStall is how long a guest's write may block in these tests. The manual promises 5 s.
const maxWriteStall = 30 * time.Second

// The replica's server responds, but its disk takes seconds for each write. The replica must be dropped.
func TestE2EASlowDiskOfTheOtherServerDoesNotHoldTheGuestsWritesForGood(t *testing.T) {
	tools := t.TempDir()
	real, err := exec.LookPath("qemu-nbd")
	must(t, err)
	slow := filepath.Join(tools, "slow")
	script := fmt.Sprintf(`#!/bin/sh
[ -e %s ] || exec %s "$@"
exec %[2]s "$1" "$3" --image-opts driver=null-co,size=16M,latency-ns=4000000000
`, slow, real)
	must(t, os.WriteFile(filepath.Join(tools, "qemu-nbd"), []byte(script), 0o700))
	t.Setenv("PATH", tools+":"+os.Getenv("PATH"))
	l := newDiskLab(t, nil)
	l.replicated(16, 16)
	must(t, os.WriteFile(slow, nil, 0o600))
	must(t, l.Bed.Host(hostB).KillDaemon(within(t))) // so that the image is reopened
	must(t, l.StartDaemon(hostB))
	time.Sleep(4 * time.Second)
	if !l.write(hostA, "vm", 1<<20, 0x22, maxWriteStall) {
		l.do(hostA, "status")
		t.Errorf("a write is not answered within %v", maxWriteStall)
	}
}

// The replica's server is drained while the daemon on the guest's server restarts, as happens during updates.
func TestE2EANewDaemonEndsAMirrorThatHasNoPlaceAnyMore(t *testing.T) {
	l := newDiskLab(t, nil)
	here, there := hostB, hostA // host-a bootstrapped the cluster and is the leader
	l.image(here, labDisk, 16, 16, 0x11)
	l.do(here, "guest", "add", l.file(labGuest("vm", labLocal(16, true))))
	l.await(here, "vm", "has a replica in sync", labInSync)
	must(t, l.Bed.Host(here).KillDaemon(within(t)))
	_, err := api.Drain.Call(within(t), l.Client(there), api.HostRequest{Host: there, Force: true})
	must(t, err)
	must(t, l.StartDaemon(here))
	if !l.write(here, "vm", 1<<20, 0x22, maxWriteStall) {
		l.do(here, "status")
		t.Errorf("a write is not answered within %v", maxWriteStall)
	}
}
