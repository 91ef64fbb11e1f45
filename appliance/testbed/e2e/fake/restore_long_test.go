package fake

import (
	"testing"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
)

func TestE2ELongLocalBackupOutlivesItsGuest(t *testing.T) {
	c := newFakeCluster(t, func(o *ClusterOptions) { o.Guests = nil })
	c.awaitMembers()
	c.addGuestWithFiles()
	c.expect("passed", hostB, "backup", "create", guest1)
	remove := func() {
		c.waitFor("runs", guest1, isRunning)
		c.expect("", hostB, "guest", "stop", guest1)
		c.waitFor("is off", guest1, func(g api.Guest) bool { return len(g.MayRun) == 0 })
		c.expect("backup list", hostB, "guest", "remove", guest1)
	}
	remove()
	c.expect("passed", hostA, "restore", guest1, "local")
	remove()
	c.expect("local:1-", hostA, "backup", "list")
	c.expect("deleted", hostA, "backup", "delete", "local:1")
}
