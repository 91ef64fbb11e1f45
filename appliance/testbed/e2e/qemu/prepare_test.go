package qemu

import (
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/protection"
)

func TestE2EAPreparedDrainMovesItsGuestsFromStandbys(t *testing.T) {
	var guests []GuestOptions
	for i, name := range []string{guest1, guest2} {
		s := protection.Defaults()
		s.GocbRef, s.GooseDst[5], s.GoosePeriod = FakeRef(i+1), byte(i+1), 500*time.Millisecond
		guests = append(guests, GuestOptions{
			Name: name, MemoryMiB: 160, BudgetMs: int(testBudget.Milliseconds()), Preferred: hostA, Settings: s,
			Streams: true,
		})
	}
	c := &testCluster{t: t, Cluster: startCluster(t, ClusterOptions{
		Kernel:          guestFile(t, "guest-vmlinuz"),
		Initrd:          guestFile(t, "guest-initrd"),
		Hosts:           []string{hostA, hostB, WitnessHost},
		Timing:          DefaultTiming(),
		Policy:          "bumpless",
		MarginMs:        100,
		ResumeLatencyMs: ResumeLatencyMs,
		NoSampledValues: true,
		Guests:          guests,
	})}
	_, err := c.Wait(2*time.Minute, "both guests to run on host-a", func(s api.Status) bool {
		runs := func(g api.Guest) bool { return g.Owner == hostA && g.Condition == api.ConditionAble }
		return len(s.Guests) == 2 && runs(s.Guests[0]) && runs(s.Guests[1])
	})
	must(t, err)
	// host-b knows the standbys only from the reports of host-a.
	expect := func(command string, texts ...string) {
		t.Helper()
		out, err := c.bumpless(hostB, strings.Fields(command)...)
		t.Logf("bumpless %s\n%s", command, out)
		must(t, err)
		for _, text := range texts {
			if !strings.Contains(out, text) {
				t.Errorf("the output of `%s` lacks %q", command, text)
			}
		}
	}
	expect("status", "evacuation time: host-a about ")
	expect("host drain host-a --prepare", guest1+": standby: warm on host-b", "(every guest has a warm standby)")
	expect("status", "STANDBY OF", "host host-a is prepared for a drain")
	expect("guest show "+guest1, "it needs a standby, because host host-a is prepared")
	s, err := api.GetStatus.Call(within(t), c.Client(hostB), api.Nothing{})
	must(t, err)
	if len(s.WithStandbys()) != 2 {
		t.Fatalf("the guests are %+v; want two standbys", s.Guests)
	}
	expect("host drain host-a", "guest "+guest1+" moved", "guest "+guest2+" moved", "can be switched off")
	var moves []string
	for _, g := range s.Guests {
		if g.Standby.Report == nil {
			t.Fatalf("the standby of %s is %v; want a report", g.Name, g.Standby)
		}
		moves = append(moves, "move="+g.Standby.Report.ID)
	}
	expect("history", moves...)
}
