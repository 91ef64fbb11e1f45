package fake

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
)

// shell runs a script on a host.
func (c *fakeCluster) shell(host, script string) string {
	c.t.Helper()
	out, err := c.Bed.Host(host).Exec(within(c.t), "sh", "-ec", script)
	if err != nil {
		c.t.Fatalf("%s on %s: %v: %s", script, host, err, out)
	}
	return strings.TrimSpace(string(out))
}

// status waits until ok accepts the host's status, and returns that status.
func (c *fakeCluster) status(host, what string, ok func(api.Status) bool) api.Status {
	c.t.Helper()
	s, err := c.Wait(time.Minute, host+": "+what, func(s api.Status) bool { return s.Host == host && ok(s) })
	must(c.t, err)
	return s
}

func warned(of string) func(api.Status) bool {
	return func(s api.Status) bool { return strings.Contains(strings.Join(AlarmTexts(s), "\n"), of) }
}

func (c *fakeCluster) restart(host string) {
	c.t.Helper()
	must(c.t, c.Bed.Host(host).KillDaemon(within(c.t)))
	must(c.t, c.StartDaemon(host))
}

// commitEntries adds entries to the Raft log by draining and resuming the witness through the given host.
func (c *fakeCluster) commitEntries(by string) {
	c.t.Helper()
	for _, do := range []func() (api.Accepted, error){
		func() (api.Accepted, error) {
			return api.Drain.Call(within(c.t), c.Client(by), api.HostRequest{Host: WitnessHost})
		},
		func() (api.Accepted, error) {
			return api.Resume.Call(within(c.t), c.Client(by), api.HostRequest{Host: WitnessHost})
		},
	} {
		var err error
		for range 20 { // the leader may be changing
			if _, err = do(); err == nil {
				break
			}
			time.Sleep(250 * time.Millisecond)
		}
		must(c.t, err)
	}
}

func TestE2ELostRaftLogsCauseNoSecondInstance(t *testing.T) {
	c := newFakeCluster(t)
	c.awaitFrame(hostA, 1)
	from := time.Now()
	for _, host := range []string{hostB, WitnessHost} {
		must(t, c.Bed.Host(host).KillDaemon(within(t)))
		c.shell(host, "rm -rf "+DiskDir+"/state")
	}
	for _, host := range []string{hostB, WitnessHost} {
		must(t, c.StartDaemon(host))
	}
	c.status(hostB, "to wait for a leader", warned("the site's Raft log is on"))
	var refused *api.Refusal
	if _, err := api.Recover.Call(within(t), c.Client(hostB), api.RecoverRequest{}); !errors.As(err, &refused) ||
		!strings.Contains(refused.Text, "host-a has a Raft log") {
		t.Errorf("recovery on host-b beside host-a's log = %v; want it refused", err)
	}
	time.Sleep(15 * time.Second) // longer than the failover delay
	_, err := api.Recover.Call(within(t), c.Client(hostA), api.RecoverRequest{})
	must(t, err)
	c.status(hostB, "three hosts to vote", func(s api.Status) bool { return votes(s) == 3 })
	c.awaitFrame(hostA, 1)
	if n := c.Observer.Between(FakeRef(1), from, time.Now()).MaxInstances(); n != 1 {
		t.Errorf("%d instances ran at the same moment; want 1", n)
	}
}

// takesWrites allows or forbids file writes by a host's daemon, to simulate a broken disk.
// It uses a file size limit, because a test bed without root cannot make a real disk read-only.
func (c *fakeCluster) takesWrites(host string, yes bool) {
	c.t.Helper()
	c.shell(host, "prlimit --fsize="+map[bool]string{true: "unlimited", false: "0"}[yes]+
		": --pid $(pgrep -f 'run --host-fil[e]')")
}

func TestE2ERaftDiskFailureStopsNoGuest(t *testing.T) {
	const state = DiskDir + "/state"
	c := newFakeCluster(t, func(o *ClusterOptions) {
		o.BeforeStart = func(c *Cluster, host string) error {
			_, err := c.Bed.Host(host).Exec(within(t), "sh",
				"-ec", fmt.Sprintf("mkdir -p %[1]s; mount -t tmpfs -o size=16m,mode=0700 tmpfs %[1]s", state))
			return err
		}
	})
	// The small disks make both servers degraded. The guest starts on host-b if host-a reports that first.
	c.awaitFrame(c.waitFor("has a server", "prot1", func(g api.Guest) bool { return g.Owner != "" }).Owner, 1)
	leader := c.status(hostA, "to know a leader", func(s api.Status) bool { return s.Leader != "" }).Leader
	from := time.Now()

	c.shell(leader, "dd if=/dev/zero of="+state+"/fill bs=64k 2>/dev/null || true")
	c.status(leader, "an alarm that the disk is full", warned("no space left"))
	c.commitEntries(hostB)
	c.undisturbed(1, from)
	c.shell(leader, "rm "+state+"/fill")
	c.status(leader, "the disk alarm to clear", func(s api.Status) bool { return !warned("the disk under")(s) })

	c.takesWrites(leader, false)
	c.commitEntries(hostB)
	c.status(leader, "an alarm that the disk has failed", warned("is not writable"))
	c.status(leader, "another leader", func(s api.Status) bool { return s.Leader != "" && s.Leader != leader })
	time.Sleep(5 * time.Second)
	c.undisturbed(1, from)

	c.takesWrites(leader, true)
	c.status(leader, "to vote again", func(s api.Status) bool { return !warned("the disk under")(s) && votes(s) == 3 })
	c.undisturbed(1, from)
}

func TestE2ETheAddressesOfLanAChangeHostByHost(t *testing.T) {
	c := newFakeCluster(t)
	c.awaitFrame(hostA, 1)
	from := time.Now()
	revision := 1
	change := func(edit func(string) string) {
		if out := c.changeSiteFile(edit); !strings.Contains(out, "restart the daemons") {
			t.Errorf("config apply = %q; want a note on the restart", out)
		}
		if revision++; revision == 2 { // no daemon has restarted, so the hosts share only LAN B
			both := strings.ReplaceAll(edit(c.SiteText()), "lan_b: 10.77.2.", "lan_b: 10.99.2.")
			c.expectRefusal("previous change of addresses", hostA, "config", "apply", c.file("both.yaml", both))
		}
		for _, host := range c.Options().Hosts {
			c.status(host, "an alarm for the restart", hasAlarm(api.AlarmConfigRestartPending))
			c.awaitSaved(host, revision)
			c.restart(host)
			c.status(host, "to know a leader", func(s api.Status) bool { return s.Leader != "" })
			c.commitEntries(host)
		}
	}
	for i, host := range c.Options().Hosts {
		c.shell(host, fmt.Sprintf("ip addr add 10.99.1.%d/24 dev lana", i+1))
	}
	change(func(s string) string { return strings.ReplaceAll(s, "lan_a: 10.77.1.", "lan_a: 10.99.1.") })
	change(func(s string) string { // the two LANs swapped
		s = strings.ReplaceAll(s, "lan_a: 10.99.1.", "lan_x: 10.99.1.")
		return strings.ReplaceAll(strings.ReplaceAll(s, "lan_b: ", "lan_a: "), "lan_x: ", "lan_b: ")
	})
	c.undisturbed(1, from)
}

func TestE2EAServerIsReplacedAndAWitnessRemovedWhileTheGuestRuns(t *testing.T) {
	c := newFakeCluster(t)
	c.awaitFrame(hostA, 1)
	from := time.Now()
	remove := func(host string) error {
		_, err := api.RemoveHost.Call(within(t), c.Client(hostA), api.MemberRequest{Host: host})
		return err
	}
	if _, err := c.bumpless(hostA, "host", "token", "--replace", hostB); err == nil ||
		!strings.Contains(err.Error(), "answers") {
		t.Errorf("replacing a server that runs = %v; want it refused", err)
	}
	must(t, c.Bed.PowerCut(hostB))
	if err := remove(WitnessHost); err == nil ||
		!strings.Contains(err.Error(), "bring another host back") {
		t.Errorf("host remove of the witness while host-b is off = %v; want it refused", err)
	}
	token := c.tokenOf(hostA, api.TokenRequest{Host: hostB})
	c.status(hostA, "the old machine to have no vote", func(s api.Status) bool { return votes(s) == 2 })

	c.joinAsNewMachine(hostB, token)
	c.status(hostB, "three hosts to vote", func(s api.Status) bool { return votes(s) == 3 })

	must(t, remove(WitnessHost))
	c.status(hostA, "the witness to have no vote", func(s api.Status) bool { return votes(s) == 2 })
	c.restart(WitnessHost)
	c.status(WitnessHost, "an alarm that it was removed", warned("bumpless host token"))
	must(t, c.Bed.PowerCut(WitnessHost))
	c.joinAsNewMachine(WitnessHost, c.tokenOf(hostA, api.TokenRequest{Witness: true}))
	c.status(WitnessHost, "three hosts to vote", func(s api.Status) bool { return votes(s) == 3 })
	c.undisturbed(1, from)
}

func TestE2ETwoServersAreAddedWithoutARestartOfTheOthers(t *testing.T) {
	const hostC, hostD = "host-c", "host-d"
	c := newFakeCluster(t, func(o *ClusterOptions) {
		o.Hosts = append(o.Hosts, hostC, hostD)
		o.Timing = DefaultTiming() // five daemons share the CPU time of one test
		o.Off = true
		o.EditSite = func(s string) string {
			from, to := strings.Index(s, "  - name: "+hostC), strings.Index(s, "guests:")
			return s[:from] + s[to:]
		}
	})
	first := []string{hostA, hostB, WitnessHost}
	for _, host := range first {
		must(t, c.StartDaemon(host))
	}
	must(t, c.Bootstrap())
	c.awaitFrame(hostA, 1)
	from := time.Now()
	must(t, os.WriteFile(c.SiteFile(), []byte(c.SiteText()), 0o600)) // for the settings of the new machines
	for _, host := range []string{hostC, hostD} {
		c.joinAsNewMachine(host, c.tokenOf(hostB, api.TokenRequest{}))
	}
	c.status(hostC, "five hosts to vote", func(s api.Status) bool { return votes(s) == 5 })
	for _, host := range []string{hostC, hostD} {
		s := c.status(host, "a lease", func(s api.Status) bool { return s.LeaseLeftS > 0 })
		if s.Leader == "" {
			t.Errorf("%s knows no leader", host)
		}
	}
	c.undisturbed(1, from)
}

// tokenOf returns a new token of the server.
func (c *fakeCluster) tokenOf(server string, r api.TokenRequest) string {
	c.t.Helper()
	token, err := api.CreateToken.Call(within(c.t), c.Client(server), r)
	must(c.t, err)
	return token.Text
}

// joinAsNewMachine wipes a host whose daemon does not run, and joins it with a new certificate of the offline CA.
func (c *fakeCluster) joinAsNewMachine(host, token string) {
	c.t.Helper()
	if !c.Bed.Host(host).On() {
		must(c.t, c.Bed.Boot(host))
	}
	c.erase(host, "host.yaml*", "state")
	must(c.t, c.RenewCertificate(host))
	must(c.t, c.Join(host, token, "--host-cert", filepath.Join(c.PKIDir(), host+".crt")))
}
