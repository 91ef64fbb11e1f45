// Package storage tests the guests' disks on sites with real QEMU. Most guests have no operating system and use no CPU
// time; the tests write to their disks through QEMU's monitor. See diskLab.
package storage

import (
	"testing"

	"bumpless/appliance/testbed/e2e"
)

func TestMain(m *testing.M) {
	e2e.Suite{
		PerCPU:   2,
		Programs: []string{e2e.Bumpless},
		Longest:  []string{"TestE2EStaleReplicaIsNotStartedAndStaysConsistent", "TestE2ELocalBackupsSurviveAFailover"},
	}.Main(m)
}

// Short names for the shared helpers.
const hostA, hostB = e2e.HostA, e2e.HostB

var (
	must         = e2e.Must
	within       = e2e.Within
	startCluster = e2e.StartCluster
	guestFile    = e2e.GuestFile
)
