package main

import (
	"slices"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/migrate/gatewayapi"
)

const (
	source      = "source"
	destination = "destination"
	pipes       = "pipes"
	sourceXL    = "xl"
)

// death of one side's gateway in a step of a move, of the source's xl, or of the process that holds
// its pipes.
type death struct {
	of, in string
	runs   string // where the guest runs then; "" for either host
}

// Before COMMIT the guest goes on at its source. Behind it the destination's xl runs it, whoever dies.
// A source whose guest was not stopped yet takes the end of the destination's gateway for that of a
// LAN, and repeats the move over the other one.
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
	{destination, committing, source}, // its xl was not told to run the guest
	{pipes, firstPass, source},
	{pipes, lastPass, source},
	{pipes, yielding, ""}, // started anew
	{pipes, resuming, destination},
	{pipes, releasing, destination},
	{sourceXL, firstPass, source},
	{sourceXL, lastPass, ""}, // started anew
}

// startsAnew tells whether no xl can continue the guest: that of the source has ended while it was
// suspended, and that of the destination was not told to run it.
func (d death) startsAnew() bool {
	return d.of == pipes && d.in == yielding || d.of == sourceXL && d.in == lastPass
}

// committing: the source has committed, and the destination's gateway has not heard of it.
const committing = "committing"

// stepAt is the host whose xl comes to a step.
func stepAt(step string) string {
	if slices.Contains([]string{receiving, loading, resuming, reporting}, step) {
		return destination
	}
	return source
}

func TestE2EXenDaemonsWhoeverDiesTheGuestRunsOnce(t *testing.T) {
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
			if (b != boot) != d.startsAnew() {
				t.Fatalf("the guest was started at %s, and before at %s", b, boot)
			}
			boot = b
			if at == to {
				from, to = to, from
			}
			most, pause := copiesSince(began, s.journal())
			t.Logf("no copy ran for %d ms", pause.Milliseconds())
			if most != 1 {
				t.Errorf("%d copies ran at once; want 1", most)
			}
			if limit := pauseLimit(d); pause > limit {
				t.Errorf("no copy ran for %v; want at most %v", pause, limit)
			}
			s.order(to) // the next move of the same guest
			if b := s.runsOnlyOn(to); b != boot {
				t.Fatalf("the next move: the guest was started at %s; want %s, as before", b, boot)
			}
			from, to = to, from
		})
	}
}

// pauseLimit is the guest's budget, but where both hosts may have to ask the log who runs it.
func pauseLimit(d death) time.Duration {
	if d.startsAnew() || d.in == committing || d.in == yielding && d.of == destination {
		return 10 * time.Second
	}
	return budgetMs * time.Millisecond
}

// order a move, once the last one has ended.
func (s *site) order(to string) {
	s.Helper()
	var err error
	for end := time.Now().Add(20 * time.Second); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		if _, err = api.Move.Call(s.Context(), s.Client(to), api.MoveRequest{Guest: guest, To: to}); err == nil {
			return
		}
	}
	s.Fatal(err)
}

// moveAndKill orders a move, and kills a gateway in one of its steps.
func (s *site) moveAndKill(from, to string, d death) {
	s.Helper()
	hosts := map[string]string{source: from, destination: to, pipes: from, sourceXL: from}
	signal := func(role, name string) string {
		if word, is := map[string]string{pipes: "xen-pipe", sourceXL: "migrate"}[role]; is {
			return `for p in /proc/[0-9]*; do grep -qszx ` + word + ` $p/cmdline && [ $p/cwd -ef ` + lastMove + ` ] && kill -` + name + ` ${p#/proc/}; done; true`
		}
		return "kill -" + name + " $(cat " + lastMove + "/" + role + ".pid)"
	}
	step, xl := d.in, hosts[stepAt(d.in)]
	if step == committing {
		step = yielding
	}
	s.must(xl, "printf "+step+" > "+holdFile)
	s.order(to)
	s.must(xl, "until [ -e "+heldFile+" ]; do sleep 0.01; done")
	if d.in == committing {
		s.must(to, signal(destination, "STOP"))
		if d.of == source {
			defer s.must(to, signal(destination, "CONT")+" || true") // its daemon may have ended it
		}
		s.must(xl, "rm "+heldFile+" "+holdFile)
		s.must(from, "until [ -e "+lastMove+"/"+gatewayapi.CommittedMarker+" ]; do sleep 0.01; done")
	}
	s.must(hosts[d.of], signal(d.of, "KILL"))
	s.must(xl, "rm -f "+heldFile+" "+holdFile)
}

// lastMove is the run directory of a host's last move.
const lastMove = "$(ls -td /run/bumpless/moves/* | head -n 1)"

// must run a shell command on a host.
func (s *site) must(host, command string) string {
	s.Helper()
	out, err := s.run(host, command)
	if err != nil {
		s.Fatalf("host %s: %s: %s: %v", host, command, out, err)
	}
	return out
}
