package fake

import (
	"crypto/tls"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/cli/commands"
	"bumpless/appliance/evidence/trail"
	. "bumpless/appliance/testbed"
)

// audit runs `bumpless history audit --json` on a host as the user sam, and returns its result and its exit status.
func (c *fakeCluster) audit(host string, args ...string) (api.SiteTrail, int) {
	c.t.Helper()
	var out strings.Builder
	status := commands.Run(within(c.t), c.as("sam", host), &out, append([]string{"history", "audit", "--json"}, args...))
	var line struct{ Audit api.SiteTrail }
	if err := json.Unmarshal([]byte(out.String()), &line); err != nil {
		c.t.Fatalf("audit %v printed %q: %v", args, &out, err)
	}
	return line.Audit, status
}

// awaitEntry waits until `history audit` with these arguments lists an entry that matches.
func (c *fakeCluster) awaitEntry(matches func(trail.Entry) bool, args ...string) {
	c.t.Helper()
	for ctx := within(c.t); ; time.Sleep(200 * time.Millisecond) {
		list, _ := c.audit(hostB, args...)
		if slices.ContainsFunc(list.Entries, matches) {
			return
		} else if ctx.Err() != nil {
			c.t.Fatalf("audit %v lacks an entry: %+v", args, list)
		}
	}
}

// The cluster's list of events holds only 512 entries.
func TestE2EAnOperatorCannotWipeOutWhoStoppedAGuest(t *testing.T) {
	c := newFakeCluster(t, func(o *ClusterOptions) { o.EditSite = func(s string) string { return s + accounts } })
	c.settled()
	c.plugInLaptop(LANA)
	c.issue("olga", api.Operator)
	c.issue("alice", api.Engineer)
	c.issue("sam", api.SecurityAuditor)
	s, err := api.GetStatus.Call(within(t), c.Client(hostA), api.Nothing{})
	must(t, err)
	follower := map[bool]string{true: hostB, false: hostA}[s.Leader == hostA]
	olga, laptop := c.as("olga", follower), Address(200, LANA)+":"
	_, err = api.StopGuest.Call(within(t), olga, api.PowerRequest{Guest: "prot1"})
	must(t, err)
	atLeader, from := c.as("olga", s.Leader), time.Now() // a follower takes longer to learn of each commit
	for range 256 {
		_, err = api.Drain.Call(within(t), atLeader, api.HostRequest{Host: hostB})
		must(t, err)
		_, err = api.Resume.Call(within(t), atLeader, api.HostRequest{Host: hostB})
		must(t, err)
	}
	t.Logf("512 requests took %v", time.Since(from).Round(time.Second))
	_, err = api.ListAudit.Call(within(t), olga, api.AuditRequest{})
	wantRefusal(t, "an OPERATOR reads the trail", err, "permission-denied")

	// An ENGINEER changes a password and a setting.
	alice := c.as("alice", follower)
	site, err := api.GetConfig.Call(within(t), alice, api.Nothing{})
	must(t, err)
	edit := strings.NewReplacer("cBg8D2Dung", "AAAAD2Dung", "idle_timeout_s: 900", "idle_timeout_s: 800")
	_, err = api.ApplyConfig.Call(within(t), alice, api.ApplyConfigRequest{Text: edit.Replace(site.Text)})
	must(t, err)
	for _, host := range c.Options().Hosts {
		c.awaitEntry(func(e trail.Entry) bool {
			return slices.Contains(e.Changes, trail.Change{Field: "access.idle_timeout_s", Old: "900", New: "800"})
		}, "--user", "alice", "--on", host)
	}

	// A stranger has no certificate.
	for port, name := range map[int]string{apiPort: "api", logPort: "raft"} {
		stranger := c.tlsOf("olga")
		stranger.Certificates, stranger.GetClientCertificate, stranger.ServerName = nil, nil, hostA
		conn, err := tls.Dial("tcp", fmt.Sprintf("%s:%d", Address(1, LANA), port), stranger)
		must(t, err) // in TLS 1.3 the server refuses after the client has finished
		defer conn.Close()
		c.awaitEntry(func(e trail.Entry) bool {
			return strings.HasPrefix(e.Origin, laptop) && e.Details["port"] == name
		}, "--result", "refused", "--since", "1h")
	}

	c.awaitEntry(func(e trail.Entry) bool {
		return e.Action == "guest/stop" && e.Host == follower && strings.HasPrefix(e.Origin, laptop) &&
			e.Result == trail.Done && e.Role == api.Operator
	}, "--user", "olga", "--guest", "prot1")
	c.awaitEntry(func(e trail.Entry) bool { return e.Via == follower && e.Result == trail.Forwarded },
		"--user", "olga", "--guest", "prot1")
	drains, _ := c.audit(hostA, "--action", "host/drain")
	count := 0
	for _, e := range drains.Entries {
		count += max(e.Count, 1)
	}
	if count != 256 || len(drains.Entries) > 64 {
		t.Errorf("%d entries count %d drains; want a few entries that count 256", len(drains.Entries), count)
	}
	all := c.expect("host-a: the chain is intact", hostA, "history", "audit", "--limit", "0")
	if strings.Contains(all, "D2Dung") || !strings.Contains(all, "users[olga].password: (hidden) -> (hidden)") {
		t.Errorf("the trail must show that a password has changed, and no hash:\n%s", all)
	}

	// Root changes the trail.
	_, err = c.Bed.Host(follower).Exec(within(t), "sed", "-i", `/guest.stop/s/olga/vera/`,
		DiskDir+"/state/audit/000000000001.log")
	must(t, err)
	if list, status := c.audit(hostA); list.Verified || status != commands.Failed {
		t.Errorf("audit of a changed trail = status %d, %+v; want it to fail", status, list.Hosts)
	}
	c.status(hostA, "the alarm audit.damaged", func(s api.Status) bool {
		return slices.ContainsFunc(s.Alarms, func(a api.Alarm) bool { return a.ID == api.AlarmAuditDamaged })
	})
}
