package main

import (
	"slices"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/migrate/migratorapi"
)

const (
	source      = "source"
	destination = "destination"
	pipes       = "pipes"
	sourceXL    = "xl"
)

// death is a test case that kills one process during one step of a move. The process is either side's migrator,
// the source's xl, or the process that holds that xl's pipes.
type death struct {
	of, in string
	runs   string // where the guest must run afterwards; "" for either host
}

// Each case kills one process of a move. Until the source hands the guest over with the COMMIT message, the guest must
// continue on the source. After that it must run on the destination, whichever process dies. If the destination's
// migrator dies before the guest is stopped, the source assumes a LAN failure and retries the move over the
// other LAN.
var deaths = []death{
	{source, starting, source},
	{source, firstPass, source},
	{source, laterPass, source},
	{source, lastPass, source},
	{source, receiving, source},
	{source, deviceState, source},
	{source, loading, source},
	{source, yielding, source},
	{source, committing, ""}, // COMMIT may have arrived
	{source, resuming, destination},
	{source, reporting, destination},
	{source, releasing, destination},
	{destination, starting, destination},
	{destination, firstPass, destination},
	{destination, laterPass, destination},
	{destination, lastPass, source},
	{destination, receiving, source},
	{destination, deviceState, source},
	{destination, loading, source},
	{destination, yielding, source},
	{destination, resuming, destination},
	{destination, reporting, destination},
	{destination, committing, source}, // the destination's xl was never cleared to run the guest
	{pipes, firstPass, source},
	{pipes, lastPass, source},
	{pipes, yielding, ""}, // the guest is restarted
	{pipes, resuming, destination},
	{pipes, releasing, destination},
	{sourceXL, firstPass, source},
	{sourceXL, lastPass, ""}, // the guest is restarted
}

// restartsGuest reports whether neither xl can resume the guest. That happens if the source's xl exits while the guest
// is suspended and the destination's xl has not been cleared to run it.
func (d death) restartsGuest() bool {
	return d.of == pipes && d.in == yielding || d.of == sourceXL && d.in == lastPass
}

// committing is the step of a move in which the source has given up the guest, but its COMMIT message has not reached
// the destination's migrator.
const committing = "committing"

// stepAt returns the side (source or destination) whose xl process performs the given step of a migration.
func stepAt(step string) string {
	if slices.Contains([]string{receiving, loading, resuming, reporting}, step) {
		return destination
	}
	return source
}

func TestE2EXenDaemonsRunGuestOnceAfterAnyKill(t *testing.T) {
	s := newSite(t)
	boot := s.runsOnlyOn(hostA)
	from, to := hostA, hostB
	for _, d := range deaths {
		t.Run(d.of+" in "+d.in, func(t *testing.T) {
			s.T = t
			began := time.Now()
			s.moveAndKill(from, to, d)
			places := map[string][]string{source: {from}, destination: {to}, "": {from, to}}[d.runs]
			at, b := s.runsOnce(places...)
			if (b != boot) != d.restartsGuest() {
				t.Fatalf("boot time = %s, previously %s; want restarted = %t", b, boot, d.restartsGuest())
			}
			boot = b
			if at == to {
				from, to = to, from
			}
			most, pause := instancesSince(began, s.journal())
			t.Logf("no instance ran for %d ms", pause.Milliseconds())
			if most != 1 {
				t.Errorf("%d instances ran at once; want 1", most)
			}
			if limit := pauseLimit(d); pause > limit {
				t.Errorf("no instance ran for %v; want at most %v", pause, limit)
			}
			s.requestMove(to) // the guest must still be able to move
			if b := s.runsOnlyOn(to); b != boot {
				t.Fatalf("the next move: the guest was started at %s; want %s, as before", b, boot)
			}
			from, to = to, from
		})
	}
}

// pauseLimit returns the longest allowed blackout. It is the guest's budget, unless the hosts may have to consult the
// cluster state to decide which of them runs the guest.
func pauseLimit(d death) time.Duration {
	if d.restartsGuest() || d.in == committing || d.in == yielding && d.of == destination {
		return 10 * time.Second
	}
	return budgetMs * time.Millisecond
}

// requestMove requests a move, retrying until the previous move has finished.
func (s *site) requestMove(to string) {
	s.Helper()
	var err error
	for end := time.Now().Add(20 * time.Second); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		if _, err = api.Move.Call(s.Context(), s.Client(to), api.MoveRequest{Guest: guest, To: to}); err == nil {
			return
		}
	}
	s.Fatal(err)
}

// moveAndKill requests a move. When the move reaches the step that the test case d names, it kills the process that d
// names.
func (s *site) moveAndKill(from, to string, d death) {
	s.Helper()
	hosts := map[string]string{source: from, destination: to, pipes: from, sourceXL: from}
	signal := func(role, name string) string {
		if word, is := map[string]string{pipes: "xen-pipe", sourceXL: "migrate"}[role]; is {
			return `for p in /proc/[0-9]*; do grep -qszx ` + word + ` $p/cmdline && [ $p/cwd -ef ` + lastMove +
				` ] && kill -` + name + ` ${p#/proc/}; done; true`
		}
		return "kill -" + name + " $(cat " + lastMove + "/" + role + ".pid)"
	}
	step, xl := d.in, hosts[stepAt(d.in)]
	if step == committing {
		step = yielding
	}
	s.must(xl, "printf "+step+" > "+holdFile)
	s.requestMove(to)
	s.must(xl, "until [ -e "+heldFile+" ]; do sleep 0.01; done")
	if d.in == committing {
		s.must(to, signal(destination, "STOP"))
		if d.of == source {
			defer s.must(to, signal(destination, "CONT")+" || true") // the daemon may have killed the migrator
		}
		s.must(xl, "rm "+heldFile+" "+holdFile)
		s.must(from, "until [ -e "+lastMove+"/"+migratorapi.CommittedMarker+" ]; do sleep 0.01; done")
	}
	s.must(hosts[d.of], signal(d.of, "KILL"))
	s.must(xl, "rm -f "+heldFile+" "+holdFile)
}

// lastMove is the run directory of a host's last move.
const lastMove = "$(ls -td /run/bumpless/moves/* | head -n 1)"

// must runs a shell command on a host, and ends the test if it fails.
func (s *site) must(host, command string) string {
	s.Helper()
	out, err := s.run(host, command)
	if err != nil {
		s.Fatalf("host %s: %s: %s: %v", host, command, out, err)
	}
	return out
}
