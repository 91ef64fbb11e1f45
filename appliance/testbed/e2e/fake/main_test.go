package fake

import (
	"os"
	"testing"

	"bumpless/appliance/testbed"
	"bumpless/appliance/testbed/e2e"
)

func TestMain(m *testing.M) {
	testbed.Enter()
	os.Exit(m.Run())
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
	drilled      = e2e.Drill
	waitFor      = e2e.WaitFor
)
