package fake

import (
	"errors"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/cluster/siteconfig"
	"bumpless/appliance/testbed"
	"bumpless/ha/replicated"
)

// The daemon has no code for a hostile leader. So the test forwards the entry with a server's certificate, which
// leaves the same Raft log: a revision that no server has signed.
func TestE2ELongAForgedConfigurationIsIgnoredAndRepaired(t *testing.T) {
	c := newFakeCluster(t)
	c.settled()
	c.plugInLaptop(testbed.LANA)
	from := time.Now()
	shown := c.expect("revision: 1\n", hostA, "config", "show")
	old, err := config.Parse("shown", []byte(shown))
	must(t, err)
	evil, err := config.Parse("shown", []byte(shown))
	must(t, err)
	evil.QEMU.Binary, evil.Guests[0].Kernel = "/evil", "/evil"
	forged := siteconfig.Command(old, evil)
	forged.Hosts[2].Role = replicated.Server
	c.proposeAsAlice(hostB, replicated.Command{SetConfig: forged})

	c.expect("settings changed", hostB, "config", "history")
	c.restart(hostB)
	for _, server := range []string{hostA, hostB} {
		c.status(server, "the alarm", hasAlarm(api.AlarmConfigUnsigned))
		c.expect(shown, server, "config", "show")
		if out := c.expect(guest1, server, "guest", "export", guest1); strings.Contains(out, "evil") {
			t.Errorf("%s uses the forged definition:\n%s", server, out)
		}
		_, err := api.PeerCAKey.Call(within(t), c.as(testbed.WitnessHost, server), api.Nothing{})
		if r, _ := errors.AsType[*api.Refusal](err); r == nil || r.Code != "permission-denied" {
			t.Errorf("a server's request from the witness to %s = %v; want it refused", server, err)
		}
	}
	c.expectRefusal("config.unsigned", hostA, "guest", "add", c.file("prot2.yaml", definitionOf(2)))

	c.expect("revision 3 is in force", hostA, "config", "rollback")
	c.status(hostB, "the end of the alarm", func(s api.Status) bool { return !hasAlarm(api.AlarmConfigUnsigned)(s) })
	c.expect(strings.Replace(shown, "revision: 1", "revision: 3", 1), hostB, "config", "show")
	c.expectRefusal("cannot verify", hostB, "config", "rollback", "2")
	c.undisturbed(1, from)
}
