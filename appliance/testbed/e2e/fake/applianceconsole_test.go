package fake

import (
	"strings"
	"testing"

	"bumpless/appliance/api"
	"bumpless/appliance/api/rpc"
	"bumpless/appliance/cli/commands"
)

// The test connects to the daemon in the same way as the appliance's console (package system).
func TestE2EConsoleOperatorLacksEngineerRights(t *testing.T) {
	c := newFakeCluster(t, partners)
	c.awaitFrame(hostA, 1)
	port := rpc.NewLocalClientAs(c.Socket(hostA), api.Caller{Name: "olga@host-a", Role: api.Operator})
	var out strings.Builder
	status := commands.Run(within(t), port, &out, []string{"drill", "failover", "prot3", "--force"})
	if want := "olga@host-a has the role OPERATOR"; status != commands.Refused ||
		!strings.Contains(out.String(), want) {
		t.Errorf("drill failover --force = status %d, %q; want it refused with %q", status, &out, want)
	}
}
