package xen

import (
	"cmp"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	. "bumpless/appliance/testbed/xen"
	"bumpless/migrate/gatewayapi"
)

// policyLoad is the kind of memory workload that the migration policies from the research literature were designed for.
// It has one region that is written constantly, a second that is written in rotation, and 100 MiB of idle memory.
const policyLoad = "bumpless.goose_period_us=50000 bumpless.dirty=hot:1:200:4096,warm:8:100:64"

// This benchmark moves the same guest over the same LAN with each migration policy from the research literature, and
// with plain `xl migrate`. It prints a table of the bytes sent, the total time and the blackout.
func TestE2ELongXenPoliciesBesideXL(t *testing.T) {
	lan, err := NewLAN()
	if err != nil {
		t.Fatal(err)
	}
	defer lan.Close()
	hosts := bootHosts(t, Options{Name: "xen-a", Devices: lan.Plug()}, Options{Name: "xen-b", Devices: lan.Plug()})
	from, to := hosts[0], hosts[1]
	m := newMover(t, from, to)
	beats, last := startGuest(t, from, to, GuestConfig("g1", 128, policyLoad))
	rows := []string{"| | LAN, MB | total time, s | blackout, ms | passes |", "|---|---|---|---|---|"}
	for _, policy := range strings.Split(cmp.Or(os.Getenv("POLICIES"), "xl,precopy,delayed,layered,ar,bumpless"), ",") {
		began, bytes, passes := time.Now(), lan.Bytes.Load(), "-" // xl does not report its passes
		if policy == "xl" {
			m.byXL(from, to, "g1")
		} else {
			r := m.move(from, to, "g1", func(c *gatewayapi.SourceConfig) {
				c.Policy, c.BudgetMs = policy, 60_000
			}, gatewayapi.Moved)
			if r.Outcome != gatewayapi.Moved {
				t.Fatalf("%s: %s, %s", policy, r.Outcome, r.Reason)
			}
			passes = fmt.Sprint(r.Passes)
		}
		took, bytes := time.Since(began), lan.Bytes.Load()-bytes
		after := awaitBeat(t, to, "g1", last, 4*time.Minute)
		if after.Boot != last.Boot || after.Corrupt != 0 {
			t.Errorf("%s: the guest reports %+v; want boot %s and no corrupt page", policy, after, last.Boot)
		}
		gap, _ := beats.gap(began)
		rows = append(rows, fmt.Sprintf("| %s | %.1f | %.1f | %.0f | %s |",
			policy, float64(bytes)/1e6, took.Seconds(), gatewayapi.Ms(gap), passes))
		t.Log(rows[len(rows)-1])
		runsOnlyOn(t, to, "g1", from, to)
		from, to, last = to, from, after
	}
	t.Log("\n" + strings.Join(rows, "\n"))
}

// byXL moves a guest with plain `xl migrate`, which stops the guest after five passes over its memory.
func (m *mover) byXL(from, to *Host, guest string) {
	m.t.Helper()
	out, err := from.Run(m.t.Context(),
		fmt.Sprintf(`xl migrate -s "" %s "/init dial %s:9000 xl migrate-receive" 2>&1; echo status $?`,
			guest, m.lans[to]))
	if err != nil || !strings.Contains(out, "status 0") {
		m.t.Fatalf("xl migrate: %v\n%s", err, out)
	}
}
