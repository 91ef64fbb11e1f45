package qemu

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/protection"
)

// busyGuests are protection guests that each keep two fifths of a CPU busy, and prefer host-a.
func busyGuests(n int) (list []GuestOptions) {
	for i := range n {
		s := protection.Defaults()
		s.GocbRef, s.GooseAPPID, s.VerifyPassMs = FakeRef(i+1), uint16(0x1001+i), 200
		list = append(list, GuestOptions{Name: fmt.Sprintf("prot%d", i+1), MemoryMiB: 160, BudgetMs: int(testBudget.Milliseconds()), Settings: s})
	}
	return list
}

// balanced for so long, a site stays so: some times the time over which loads are smoothed.
const balanced = 40 * time.Second

// Guests that keep their host busy are divided among the servers, by moves that nobody orders,
// and then stay where they are.
func TestE2ELongLoadsAreBalancedAndStaySo(t *testing.T) {
	for situation, c := range map[string]struct {
		modes        string
		guests, cpus int
	}{"relieve": {"relieve: act, spread: off", 3, 1}, "spread": {"relieve: off, spread: act", 5, 2}} {
		t.Run(situation, func(t *testing.T) {
			site := startCluster(t, ClusterOptions{Kernel: guestFile(t, "guest-vmlinuz"), Initrd: guestFile(t, "guest-initrd"),
				Hosts: []string{hostA, hostB, WitnessHost}, Timing: DefaultTiming(), LinkBitsPerS: 1_000_000_000, Policy: "bumpless", MarginMs: 100, ResumeLatencyMs: ResumeLatencyMs,
				Guests: busyGuests(c.guests), EditSite: func(site string) string {
					if situation == "relieve" {
						site = strings.ReplaceAll(site, "    budget_ms:", "    preferred_host: host-a\n    budget_ms:")
					}
					return strings.Replace(site, "{restore: off}", "{restore: off, consolidate: off, sustained_load_s: 10, "+c.modes+"}", 1)
				}})
			defer site.ShowOwnLoads(c.cpus)()
			if situation == "spread" { // a guest is not spread away from the host that it prefers
				emptied(t, site, hostB)
			}
			divided(t, site, situation)
		})
	}
}

// emptied takes a host out of service and back, so that all guests are on the other one.
func emptied(t *testing.T, c *Cluster, host string) {
	_, err := c.Wait(time.Minute, "all guests to run", func(s api.Status) bool {
		return len(s.Guests) == 5 && !slices.ContainsFunc(s.Guests, func(g api.Guest) bool { return len(g.MayRun) != 1 })
	})
	must(t, err)
	time.Sleep(5 * time.Second) // they boot
	_, err = api.Drain.Call(within(t), c.Client(host), api.HostRequest{Host: host})
	must(t, err)
	_, err = c.Wait(2*time.Minute, "an empty host", func(s api.Status) bool {
		return slices.ContainsFunc(s.Hosts, func(h api.HostStatus) bool { return h.Name == host && h.Service == "maintenance" })
	})
	must(t, err)
	_, err = api.Resume.Call(within(t), c.Client(host), api.HostRequest{Host: host})
	must(t, err)
}

// divided follows the site until nothing was moved for a while, and checks what was.
func divided(t *testing.T, c *Cluster, situation string) {
	began, still := time.Now(), time.Now()
	said, begun := "", 0
	for time.Since(still) < balanced {
		if time.Since(began) > 4*time.Minute {
			t.Fatalf("the site does not come to rest%s", c.Logs())
		}
		time.Sleep(time.Second)
		a, err := api.Advise.Call(within(t), c.Client(hostB), api.Nothing{})
		events, err2 := api.ListEvents.Call(within(t), c.Client(hostB), api.EventsRequest{})
		if err != nil || err2 != nil || len(a.Text) < 3 {
			still = time.Now()
			continue // it has just begun
		}
		if strings.Contains(a.Text[0]+a.Text[1], "0 guests") && begun == 0 && time.Since(began) < time.Minute {
			still = time.Now() // its load is not known yet
		}
		moves := slices.DeleteFunc(events, func(e api.Event) bool { return e.Move == "" })
		if len(moves) > begun || a.Text[2] != said || time.Since(still) > balanced-time.Second {
			if len(moves) > begun || a.Text[2] != said {
				still = time.Now()
			}
			begun, said = max(begun, len(moves)), a.Text[2]
			t.Logf("%5.1f s\n%s", time.Since(began).Seconds(), strings.Join(a.Text, "\n"))
		}
	}
	events, err := api.ListEvents.Call(within(t), c.Client(hostB), api.EventsRequest{})
	must(t, err)
	moved := map[string]int{}
	for _, e := range events {
		if e.Move != "" {
			t.Logf("%5.1f s  %s", time.UnixMilli(e.AtMs).Sub(began).Seconds(), e.Text)
		}
		if strings.Contains(e.Text, "begins: "+situation) {
			moved[e.Guest]++
		}
	}
	s, err := api.GetStatus.Call(within(t), c.Client(hostB), api.Nothing{})
	must(t, err)
	on := map[string]int{}
	for _, g := range s.Guests {
		on[g.Owner]++
		if moved[g.Name] > 1 {
			t.Errorf("guest %s was moved %d times; want once at most", g.Name, moved[g.Name])
		}
	}
	t.Logf("in the end %v; %d guests were moved, the last one %v after the beginning", on, len(moved), still.Sub(began).Round(time.Second))
	if len(moved) == 0 || on[hostB] == 0 || on[hostA] == 0 {
		t.Errorf("%d guests were moved, and there are %v; want guests on both servers", len(moved), on)
	}
}
