package fake

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/api/openapi/conformance"
	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/station"
)

func TestE2ELongPrometheusAndSNMPFollowTheSite(t *testing.T) {
	c := newFakeCluster(t)
	c.settled()
	ctx, hosts := t.Context(), c.Options().Hosts
	c.issue("prometheus", api.Viewer)
	manager, err := station.NewSNMP(filepath.Join(c.Options().Dir, "snmp"))
	must(t, err)
	site := c.status(hostA, "the site's name", func(api.Status) bool { return true }).Site
	listen := func() { must(t, manager.ListenForTraps(StationAddress+":1162", site, hosts...)) }
	listen()
	defer manager.Close()
	c.changeSiteFile(func(s string) string {
		return s + "management:\n  metrics: {enabled: true}\n  snmp: " + manager.Config() + "\n"
	})
	scrape := func(host, user string) (station.Scrape, error) {
		return station.ScrapeMetrics(ctx, c.Bed.Host(host).Management()+":9443", filepath.Join(c.PKIDir(), user+".crt"))
	}
	await := func(what string, check func() error) {
		t.Helper()
		for end := time.Now().Add(time.Minute); ; time.Sleep(200 * time.Millisecond) {
			if err := check(); err == nil {
				return
			} else if time.Now().After(end) {
				t.Fatalf("%s: %v", what, err)
			}
		}
	}
	const halted = "guest.down " + guest1
	polled := func(host string, want bool) {
		t.Helper()
		await("a scrape and a walk of "+host, func() error {
			s, err1 := scrape(host, "prometheus")
			scraped, err2 := s.Alarms()
			walked, err3 := manager.Alarms(ctx, c.Bed.Host(host).Management())
			if err := errors.Join(err1, err2, err3); err != nil {
				return err
			}
			if !slices.Equal(scraped, walked) || slices.Contains(walked, halted) != want {
				return fmt.Errorf("the scrape has %q, and the walk has %q", scraped, walked)
			}
			return s.Check(ctx)
		})
	}
	trapped := func(host, change string) {
		t.Helper()
		await("the trap "+change, func() error {
			if changes, err := manager.AlarmChanges(host); !slices.Contains(changes, change) {
				return errors.Join(fmt.Errorf("%s has sent %q", host, changes), err)
			}
			return nil
		})
	}
	for _, host := range hosts {
		polled(host, false)
	}

	if out := c.expect("snmp", hostB, "alarm", "test", "--for", "5s"); strings.Count(out, " sent") < len(hosts) {
		t.Errorf("alarms --test prints\n%s\nwant a trap from each host", out)
	}
	must(t, c.Halt(within(t), hostA, guest1))
	for _, host := range hosts {
		polled(host, true)
		trapped(host, "raised "+halted)
	}

	// The alarm ends while no receiver listens, and then a daemon restarts.
	manager.Close()
	c.expect("", hostA, "guest", "restart", guest1)
	c.status(hostA, "the outage", warned("cannot send traps"))
	c.restart(hostA)
	listen()
	for _, host := range hosts {
		trapped(host, "cleared "+halted)
		polled(host, false)
	}

	// This comes after the halt, because a daemon resumes a guest that is halted after a failed move.
	c.settled()
	if out, err := c.cli(hostA, "guest", "move", guest1, hostB, "--force"); err == nil {
		t.Fatalf("the fake QEMU has moved a guest: %s", out)
	}
	await("the failed move in the metrics", func() error {
		s, err := scrape(hostA, "prometheus")
		moves, _ := s.Value(`bumpless_moves_total{guest="` + guest1 + `",outcome="failed"}`)
		_, measured := s.Value(`bumpless_move_last_blackout_seconds{guest="` + guest1 + `"}`)
		_, expires := s.Value(`bumpless_certificate_expiry_timestamp_seconds{use="authority"}`)
		if moves != 1 || measured || !expires {
			return errors.Join(fmt.Errorf("the scrape is\n%s", s), err)
		}
		return nil
	})

	refused := func(user string) func() error {
		return func() error {
			if _, err := scrape(hostB, user); err == nil || !strings.Contains(err.Error(), "403") {
				return fmt.Errorf("the scrape gives %v; want the status 403", err)
			}
			return nil
		}
	}
	must(t, refused(hostA)())
	c.revoke("prometheus", api.RevokeRequest{})
	await("the revocation", refused("prometheus"))
	c.checkResponsesAgainstOpenAPI(hostB)
}

// checkResponsesAgainstOpenAPI sends each query that needs no arguments, and checks the daemon's response.
func (c *fakeCluster) checkResponsesAgainstOpenAPI(host string) {
	checker, err := conformance.Load(c.t.Context())
	must(c.t, err)
	conn, checked := checker.Conn(c.Client(host)), 0
	for _, r := range api.Routes() {
		kind, _, _ := r.Shape()
		if kind != api.KindEndpoint || r.Effect != api.EffectRead && r.Effect != api.EffectAudit {
			continue
		}
		if _, err := conn.Call(c.t.Context(), r, []byte("{}")); errors.Is(err, conformance.ErrMismatch) {
			c.t.Errorf("%.1000v", err)
		} else if err == nil {
			checked++
		}
	}
	if checked < 15 {
		c.t.Errorf("only %d queries have succeeded; want at least 15", checked)
	}
	views := 0
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()
	err = api.WatchView.Call(ctx, conn, api.Nothing{}, func(api.View) { views++; cancel() })
	if views == 0 {
		c.t.Errorf("%.1000v", err)
	}
}
