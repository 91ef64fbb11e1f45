package qemu

import (
	"os"
	"testing"

	"bumpless/appliance/testbed/e2e"
	"bumpless/migrate/migrator"
)

func TestMain(m *testing.M) {
	if len(os.Args) == 3 && os.Args[1] == "migrator" {
		os.Exit(migrator.Main(os.Args[2], os.Stdin, os.Stdout))
	}
	e2e.Suite{PerCPU: 1, Programs: []string{e2e.Bumpless}}.Main(m)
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
	everyLink    = e2e.BothLANs
	awaitStream  = e2e.AwaitStream
	runDrill     = e2e.Drill
	waitFor      = e2e.WaitFor
	guestFile    = e2e.GuestFile
	newBed       = e2e.NewBed
)
