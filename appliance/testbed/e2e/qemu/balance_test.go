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

// busyGuests returns n protection guests that ShowOwnLoads reports as busy. Their real work is small: guests that
// together need more CPU time than the machine has cannot be moved within a budget.
func busyGuests(n int) (list []GuestOptions) {
	for i := range n {
		s := protection.Defaults()
		s.GocbRef, s.GooseAPPID, s.SvID = FakeRef(i+1), uint16(0x1001+i), ""
		s.GoosePeriod, s.VerifyPassMs = 50*time.Millisecond, 5000
		list = append(list, GuestOptions{
			Name:      fmt.Sprintf("prot%d", i+1),
			MemoryMiB: 160,
			BudgetMs:  int(testBudget.Milliseconds()),
			Settings:  s,
		})
	}
	return list
}

// balanced is how long no guest may move for the site to count as balanced. It is several times the period over which
// the CPU loads are averaged.
const balanced = 40 * time.Second

// Automatic moves spread busy guests over the servers, and the guests then stay where they are.
func TestE2ELongLoadsAreBalancedAndStaySo(t *testing.T) {
	for situation, c := range map[string]struct {
		modes        string
		guests, cpus int
	}{"relieve": {"relieve: act, spread: off", 3, 1}, "spread": {"relieve: off, spread: act", 5, 2}} {
		t.Run(situation, func(t *testing.T) {
			site := startCluster(t, ClusterOptions{
				Kernel:          guestFile(t, "guest-vmlinuz"),
				Initrd:          guestFile(t, "guest-initrd"),
				Hosts:           []string{hostA, hostB, WitnessHost},
				Timing:          DefaultTiming(),
				LinkBitsPerS:    1_000_000_000,
				Policy:          "bumpless",
				MarginMs:        100,
				ResumeLatencyMs: ResumeLatencyMs,
				Guests:          busyGuests(c.guests),
				NoSampledValues: true,
				EditSite: func(site string) string {
					if situation == "relieve" {
						site = strings.ReplaceAll(site, "    budget_ms:", "    preferred_host: host-a\n    budget_ms:")
					}
					return strings.Replace(site, "{restore: off}",
						"{restore: off, consolidate: off, sustained_load_s: 10, "+c.modes+"}", 1)
				},
			})
			awaitBoot(t, site)
			defer site.ShowOwnLoads(c.cpus)()
			if situation == "spread" { // spreading never moves a guest away from its preferred host
				emptyHost(t, site, hostB)
			}
			checkBalanced(t, site, situation)
		})
	}
}

// awaitBoot waits until all guests publish. A guest that boots changes too much memory for a move.
func awaitBoot(t *testing.T, c *Cluster) {
	for _, g := range c.Options().Guests {
		_, err := c.Observer.Wait(g.Settings.GocbRef, 2*time.Minute, func(Sighting) bool { return true })
		must(t, err)
	}
}

// emptyHost drains and resumes a host, so that all guests end up on the other server.
func emptyHost(t *testing.T, c *Cluster, host string) {
	_, err := api.Drain.Call(within(t), c.Client(host), api.HostRequest{Host: host})
	must(t, err)
	_, err = c.Wait(2*time.Minute, "an empty host", func(s api.Status) bool {
		return slices.ContainsFunc(s.Hosts, func(h api.HostStatus) bool {
			return h.Name == host && h.Service == "maintenance"
		})
	})
	must(t, err)
	_, err = api.Resume.Call(within(t), c.Client(host), api.HostRequest{Host: host})
	must(t, err)
}

// checkBalanced waits until no guest has moved for a while, then checks the moves that happened.
func checkBalanced(t *testing.T, c *Cluster, situation string) {
	began, still := time.Now(), time.Now()
	lastAdvice, begun := "", 0
	for time.Since(still) < balanced {
		if time.Since(began) > 4*time.Minute {
			t.Fatalf("the guests keep moving%s", c.Logs())
		}
		time.Sleep(time.Second)
		a, err := api.Advise.Call(within(t), c.Client(hostB), api.Nothing{})
		events, err2 := api.ListEvents.Call(within(t), c.Client(hostB), api.EventsRequest{})
		if err != nil || err2 != nil || len(a.Text) < 3 {
			still = time.Now()
			continue // the site has only just started
		}
		if strings.Contains(a.Text[0]+a.Text[1], "0 guests") && begun == 0 && time.Since(began) < time.Minute {
			still = time.Now() // the loads are not known yet
		}
		moves := slices.DeleteFunc(events, func(e api.Event) bool { return e.Move == "" })
		if len(moves) > begun || a.Text[2] != lastAdvice || time.Since(still) > balanced-time.Second {
			if len(moves) > begun || a.Text[2] != lastAdvice {
				still = time.Now()
			}
			begun, lastAdvice = max(begun, len(moves)), a.Text[2]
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
	t.Logf("in the end %v; %d guests were moved, the last one %v after the beginning",
		on, len(moved), still.Sub(began).Round(time.Second))
	if len(moved) == 0 || on[hostB] == 0 || on[hostA] == 0 {
		t.Errorf("%d guests were moved, and there are %v; want guests on both servers", len(moved), on)
	}
}
