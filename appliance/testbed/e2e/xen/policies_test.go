package xen

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	. "bumpless/appliance/testbed/xen"
	"bumpless/migrate/migratorapi"
)

// policyLoad is the kind of memory workload that the migration policies from the research literature were designed for.
// It has one region that is written constantly, a second that is written in rotation, and 100 MiB of idle memory.
const policyLoad = "bumpless.goose_period_us=50000 bumpless.dirty=hot:1:200:4096,warm:8:100:64"

// sample is the measurement of one move.
type sample struct{ megabytes, seconds, blackoutMs float64 }

// figures lists the columns of the benchmark's table.
var figures = []func(sample) float64{
	func(s sample) float64 { return s.megabytes },
	func(s sample) float64 { return s.seconds },
	func(s sample) float64 { return s.blackoutMs },
}

// setting returns the number in an environment variable, or else the default.
func setting(t *testing.T, name, otherwise string) int {
	n, err := strconv.Atoi(cmp.Or(os.Getenv(name), otherwise))
	if err != nil || n < 0 {
		t.Fatalf("%s=%s: want a whole number that is not negative", name, os.Getenv(name))
	}
	return n
}

// This benchmark moves the same guest over the same LAN with plain `xl migrate`, and with each migration policy from
// the research literature. The methods take turns. It prints the medians of the bytes sent, the total time and the
// blackout.
//
// An emulated CPU is so slow that it limits every method. So the LAN is shaped to MBIT Mbit/s, at which it limits
// `xl migrate`, as on real hardware. MBIT=0 removes the limit.
func TestE2ELongXenPoliciesBesideXL(t *testing.T) {
	mbit, rounds := setting(t, "MBIT", "12"), setting(t, "ROUNDS", "3")
	methods := strings.Split(cmp.Or(os.Getenv("POLICIES"), "xl,layered,delayed,ar,bumpless"), ",")
	lan, err := NewLAN()
	if err != nil {
		t.Fatal(err)
	}
	defer lan.Close()
	lan.BitsPerS.Store(int64(mbit) * 1e6)
	hosts := bootHosts(t, Options{Name: "xen-a", Devices: lan.Plug()}, Options{Name: "xen-b", Devices: lan.Plug()})
	from, to := hosts[0], hosts[1]
	m := newMover(t, from, to)
	beats, last := startGuest(t, from, to, GuestConfig("g1", 128, policyLoad))
	samples := map[string][]sample{}
	for _, method := range slices.Repeat(methods, rounds) {
		began, bytes := time.Now(), lan.Bytes.Load()
		m.by(method, from, to, "g1")
		took, bytes := time.Since(began), lan.Bytes.Load()-bytes
		after := awaitBeat(t, to, "g1", last, 4*time.Minute)
		if after.Boot != last.Boot || after.Corrupt != 0 {
			t.Errorf("%s: the guest reports %+v; want boot %s and no corrupt page", method, after, last.Boot)
		}
		gap, at := beats.gap(began)
		s := sample{float64(bytes) / 1e6, took.Seconds(), migratorapi.Ms(gap)}
		t.Logf("%s: %.1f MB in %.1f s, blackout of %.0f ms at %.1f s", method, s.megabytes, s.seconds, s.blackoutMs,
			at.Seconds())
		if used := 8 * s.megabytes / s.seconds; method == "xl" && used < 0.75*float64(mbit) {
			t.Errorf("xl has used %.1f of %d Mbit/s, so the LAN does not limit it; lower MBIT", used, mbit)
		}
		samples[method] = append(samples[method], s)
		runsOnlyOn(t, to, "g1", from, to)
		from, to, last = to, from, after
	}
	t.Log("median (least to most):\n" + table(methods, samples))
}

// table returns a Markdown table with a row for each method that has samples.
func table(methods []string, samples map[string][]sample) string {
	rows := []string{"| | LAN, MB | total time, s | blackout, ms |", "|---|---|---|---|"}
	for _, method := range methods {
		row := "| " + method + " |"
		for _, figure := range figures {
			var values []float64
			for _, s := range samples[method] {
				values = append(values, figure(s))
			}
			if slices.Sort(values); len(values) > 0 {
				row += fmt.Sprintf(" %.0f (%.0f to %.0f) |", values[len(values)/2], values[0], values[len(values)-1])
			}
		}
		rows = append(rows, row)
	}
	return strings.Join(rows, "\n")
}

// by moves a guest with a method, which is "xl" or the name of a policy.
func (m *mover) by(method string, from, to *Host, guest string) {
	m.t.Helper()
	if method == "xl" {
		m.byXL(from, to, guest)
		return
	}
	r := m.move(from, to, guest, func(c *migratorapi.SourceConfig) {
		c.Policy, c.BudgetMs = method, 60_000
	}, migratorapi.Moved)
	if r.Outcome != migratorapi.Moved {
		m.t.Fatalf("%s: %s, %s", method, r.Outcome, r.Reason)
	}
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
