package fake

import (
	"testing"

	"bumpless/appliance/testbed/e2e"
)

func TestMain(m *testing.M) {
	e2e.Suite{
		PerCPU:      3, // more only saturate the CPUs
		ExactPerCPU: 2, // these sites mostly wait
		Programs:    []string{e2e.Bumpless, e2e.FakeQEMU},
		Longest: []string{
			"TestE2EWithAFenceFailoverBeginsWithinTwoSeconds",
			"TestE2EProtectionSurvivesRestartOfBothSwitches",
			"TestE2ELibvirtGuestIsSupervisedWithoutDaemonRestart",
		},
	}.Main(m)
}

// Short names for the shared helpers.
const (
	hostA, hostB, hostC = e2e.HostA, e2e.HostB, e2e.HostC
	guest1, guest2      = e2e.Guest1, e2e.Guest2
)

var (
	must         = e2e.Must
	within       = e2e.Within
	startCluster = e2e.StartCluster
	votes        = e2e.Votes
	runDrill     = e2e.Drill
)
