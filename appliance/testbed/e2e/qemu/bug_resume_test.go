//go:build knownbugs

package qemu

import (
	"os"
	"testing"
	"time"

	. "bumpless/appliance/testbed"
)

// A daemon that finds a guest halted after a failed move resumes it with its memory intact. The guest does not receive
// the frames that it missed.
func TestE2EAResumedGuestReceivesNoOldSamples(t *testing.T) {
	c := newTestCluster(t)
	before := c.verified(hostA)
	must(t, os.WriteFile(c.HookPath(), []byte("#!/bin/sh\nexit 1\n"), 0o700))
	if last := c.move(hostB); last.Outcome == "moved" {
		t.Fatal("the move succeeded, although the hook rejects it")
	}
	must(t, c.Bed.Host(hostA).KillDaemon(within(t)))
	must(t, c.Halt(within(t), hostA, guest1))
	time.Sleep(time.Second) // samples queue up
	last, _ := c.Observer.Last(c.settings.GocbRef)
	must(t, IP("link set", MergingUnitPort, "down")) // no new samples
	must(t, c.StartDaemon(hostA))
	c.awaitFrame(hostA, time.Now())
	after := c.verified(hostA)
	// Allow a few samples, because some had reached the guest's memory before it was paused.
	if old := after.Report.SVReceived - last.Report.SVReceived; old > uint64(c.settings.SvRatePerS)/2 {
		t.Errorf("the guest received %d samples that were sent during its pause", old)
	}
	if after.Report.BootID != before.Report.BootID {
		t.Error("the guest was booted again")
	}
}
