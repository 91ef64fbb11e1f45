//go:build knownbugs

package fake

import (
	"log/slog"
	"strings"
	"testing"

	"bumpless/appliance/api"
	"bumpless/appliance/cli/commands"
	. "bumpless/appliance/testbed"
)

// The backend is wired as appliance/system/console.go wires it.
func TestE2EAnOperatorAtAnAppliancesConsoleIsNoEngineer(t *testing.T) {
	c := newFakeCluster(t, partners)
	c.settled()
	c.heardFrom(hostB, 2)
	c.plugInLaptop(LANA)
	c.issue("olga", api.Operator)
	words := []string{"drill", "failover", "prot3", "--force"}
	var byNetwork, byConsole, rec strings.Builder
	commands.Run(within(t), c.as("olga", hostA), &byNetwork, words)
	port := api.As(c.Client(hostA), api.Caller{Name: "olga@host-a", Role: api.Operator}, slog.New(slog.DiscardHandler))
	if commands.Run(within(t), port, &byConsole, words) == commands.Done {
		commands.Run(within(t), port, &rec, []string{"records", "show"})
		t.Errorf("by the network: %s\nat the console:\n%s\n%s", &byNetwork, &byConsole, &rec)
	}
}
