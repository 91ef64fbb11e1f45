package qemu

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/protection"
	"bumpless/migrate/migratorapi"
	"bumpless/migrate/policy"
)

// tcgNoise is the factor by which a blackout may exceed the downtime budget in these tests, because QEMU's CPU emulator
// (TCG) must translate the guest's code again after a move. Moves with the migration policy "bumpless" do not get this
// allowance.
const tcgNoise = 4

func TestE2EABusyGuestMovesThereAndBackWithinItsBudget(t *testing.T) {
	r := newRig(t, 1000)
	r.boot()
	for _, name := range append(policy.Names(), "bumpless") {
		m, result := r.moveAway(name)
		limit, blackout := time.Duration(budgetMs)*time.Millisecond, m.blackout()
		if name != "bumpless" {
			limit *= tcgNoise
		}
		t.Logf("%s: %s to %s: %+v; handover %v, blackout %v", name, m.from, m.to, *result, m.handover(), blackout)
		if blackout > limit {
			t.Errorf("%s: blackout = %v; want at most %v", name, blackout, limit)
		}
	}
	shapeLoopback(t, "200mbit")
	if _, result := r.moveAway("bumpless"); result.ReadBytes == 0 {
		t.Errorf("nothing was read from the guest's memory, over a slow link: %+v", result)
	}
}

// missedItsDeadline reports whether a move was rolled back because its stop was too slow. With a budget of 300 ms under
// emulation that is a correct outcome, after which a test may repeat the move. Any other roll-back is a failure.
func missedItsDeadline(r *migratorapi.Result) bool {
	return r.Outcome == migratorapi.RolledBack && strings.Contains(r.Reason, "the deadline passed")
}

// moveAway moves the guest to the other host, in at most three attempts. Each attempt must keep the budget.
func (r *rig) moveAway(policy string) (*move, *migratorapi.Result) {
	r.t.Helper()
	for try := 1; ; try++ {
		m := r.begin(func(s *migratorapi.SourceConfig, _ *migratorapi.DestinationConfig) { s.Policy = policy })
		result, arrived := m.settle()
		if result == nil || result.StopMs > budgetMs {
			r.t.Fatalf("%s: result = %+v; want a stop of at most %d ms", policy, result, budgetMs)
		}
		if result.Outcome == migratorapi.Moved && arrived.WrittenBytes == 0 {
			r.t.Errorf("%s: the guest's pages went through QEMU's stream; "+
				"want them written to the memory that it shares", policy)
		}
		m.runsOnlyOn(r.at)
		if result.Outcome == migratorapi.Moved && result.DigestEqual {
			return m, result
		}
		if !missedItsDeadline(result) || try == 3 {
			r.t.Fatalf("%s, try %d: result = %+v; want moved, digests equal", policy, try, result)
		}
		r.t.Logf("%s, try %d: %+v", policy, try, *result)
	}
}

func TestE2EALinkThatStallsInTheStopPhaseCostsNoMoreThanTheBudget(t *testing.T) {
	r := newRig(t, 1000)
	r.boot()
	m := r.begin(func(s *migratorapi.SourceConfig, _ *migratorapi.DestinationConfig) { s.AskToStop = true })
	if m.source.phase(migratorapi.AskingStop) == nil {
		t.Fatal("the source's migrator ended early")
	}
	must(t, Run("tc", "qdisc replace dev lo root blackhole"))
	t.Cleanup(func() { _ = Run("tc", "qdisc del dev lo root") }) // in case the test ends early
	m.source.send("go")
	result := m.source.result()
	must(t, Run("tc", "qdisc del dev lo root"))
	if result == nil || result.Outcome != migratorapi.RolledBack || result.StopMs > budgetMs {
		t.Fatalf("result = %+v; want rolled back within %d ms", result, budgetMs)
	}
	m.settle()
	m.runsOnlyOn(m.from)
	if b := m.blackout(); b > budgetMs*time.Millisecond {
		t.Errorf("blackout = %v; the budget is %d ms", b, budgetMs)
	}
	r.moveAway("bumpless") // the next move must still work
}

// shapeLoopback limits the rate of the loopback interface, which the migrators use here. It also sets a LAN's MTU,
// so that the token bucket holds several packets.
func shapeLoopback(t *testing.T, bitsPerS string) {
	t.Helper()
	must(t, IP("link set lo mtu 1500"))
	must(t, Run("tc", "qdisc replace dev lo root tbf rate", bitsPerS, "burst 64kb latency 20ms"))
	t.Cleanup(func() {
		_ = Run("tc", "qdisc del dev lo root") // the namespace may already be shutting down
		_ = IP("link set lo mtu 65536")
	})
}

func TestE2EAHotSetThatIsTooLargeIsRefusedAndTheGuestNeverStops(t *testing.T) {
	r := newRig(t, 1000, protection.Region{Name: "hot", MiB: 12, PagesPerS: 3000, WriteBytes: protection.PageSize})
	r.boot()
	shapeLoopback(t, "100mbit")
	m := r.begin(nil)
	var phases []migratorapi.Phase
	m.source.until("its end", func(e migratorapi.Event) bool { phases = append(phases, e.Phase); return false })
	result, _ := m.settle()
	if result == nil || result.Outcome != migratorapi.Refused {
		t.Fatalf("result = %+v; want refused", result)
	}
	// On a busy machine the bottleneck may be the destination instead of the link.
	if !regexp.MustCompile(`needs (.*x the link|a destination that keeps up).*, or a budget of .*hot set`).MatchString(
		result.Reason) {
		t.Errorf("reason = %q; want it to suggest a remedy", result.Reason)
	}
	if slices.Contains(phases, migratorapi.Stopped) {
		t.Errorf("phases %v; the guest must not be stopped", phases)
	}
	m.runsOnlyOn(m.from)
	t.Logf("%+v", *result)
	// The guest was never stopped, but allow for gaps between its frames. An emulated guest that rewrites 12 MB/s of
	// memory has gaps of 280 ms even without a move.
	if b := m.blackout(); b > budgetMs*tcgNoise*time.Millisecond {
		t.Errorf("blackout = %v although the guest never stopped", b)
	}
}

func TestE2EAWrongPeerAndAForeignGuestAreRefused(t *testing.T) {
	r := newRig(t, 1000)
	must(t, r.site.Host("host-c"))
	r.boot()
	small := r.begin(func(_ *migratorapi.SourceConfig, d *migratorapi.DestinationConfig) { d.RAMBytes = 64 << 20 })
	if s, _ := small.settle(); s == nil || s.Outcome != migratorapi.Refused ||
		!strings.Contains(s.Reason, "64 MiB are allowed") {
		t.Errorf("a destination of 64 MiB: %+v; want refused because of its RAM", s)
	}
	small.runsOnlyOn(small.from)

	m, config := r.prepare(nil)
	wrong := config
	wrong.TLS = r.tls("host-c")
	if s := r.start("source", wrong).result(); s == nil || s.Outcome != migratorapi.Failed ||
		!strings.Contains(s.Reason, "certificate") {
		t.Errorf("a source with host-c's certificate: %+v; want failed because of it", s)
	}
	e := m.destination.until("the refusal", func(e migratorapi.Event) bool { return e.Result != nil })
	if e == nil || e.Phase != migratorapi.Connecting || e.Result.Outcome != migratorapi.Refused ||
		!strings.Contains(e.Result.Reason, "host-c") {
		t.Fatalf("the destination reported %+v; want a refused connection of host-c", e)
	}
	m.source = r.start("source", config)
	if s, _ := m.settle(); s == nil || (s.Outcome != migratorapi.Moved && s.Outcome != migratorapi.RolledBack) {
		t.Fatalf("the right peer: %+v; want it served", s)
	}
	m.runsOnlyOn(r.at)
}
