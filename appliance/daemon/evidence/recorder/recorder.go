package recorder

import (
	"context"
	"crypto/x509"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/api/rpc"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/cluster/loop"
	"bumpless/appliance/daemon/service"
	"bumpless/appliance/evidence"
	"bumpless/appliance/host/clock"
	"bumpless/appliance/stationbus"
	"bumpless/ha/replicated"
)

// Deps are the dependencies of a Recorder.
type Deps struct {
	Log       *slog.Logger
	Config    *config.Live
	Self      string // this host
	Loop      *loop.Loop
	Leader    func() string
	Others    func() []string // the other hosts
	Peer      func(host string) *rpc.Client
	Facts     func() evidence.Host // returns this host's release and digests
	Presence  *stationbus.Presence
	Store     *evidence.Store
	Signer    *evidence.Signer `dep:"optional"` // nil if this host has no usable key
	Authority func() *x509.CertPool
	// Written is called with each record that this host has written.
	Written func(evidence.Record)
	// Progress replays the progress of a finished move, like api.WatchOperation.
	Progress func(ctx context.Context, r api.OperationRequest, send func(api.Progress)) error
}

// Recorder writes and stores records. Every host tracks events. The leader writes their records, and
// another host does so for the events that the leader has missed.
type Recorder struct {
	Deps

	writing  sync.Mutex // serialises writes, because each record contains the previous one's hash
	backlog  backlog
	reported reportedSet
	progress progressCache
	history  *history
	gapFound chan struct{} // signals CatchUp that records are missing
	tasks    service.Tasks
}

// New returns a Recorder. It panics if a dependency is missing.
func New(d Deps) *Recorder {
	r := &Recorder{Deps: service.Require(d), history: newHistory(time.Now().UnixMilli()), gapFound: make(chan struct{}, 1)}
	r.Store.Follow(r.history.add)
	return r
}

const (
	pollInterval = 250 * time.Millisecond
	// settleTime is how long after a move a gap in the guest's frames is still attributed to that move. The guest may
	// run slowly at first, because its caches are cold on the new host.
	settleTime = 3 * time.Second
	// startTime is how long to wait for a restarted guest's first frame, in addition to its boot time.
	startTime = 15 * time.Second
	// maxEventAge is the age at which an event is dropped if no host has written its record.
	maxEventAge = 10 * time.Minute
	// applyLag is how long this host may lag behind other hosts in seeing a change of the cluster state.
	applyLag = 500 * time.Millisecond
)

// Run watches the cluster state until ctx ends. While this host is the leader, it writes a record for each event.
func (r *Recorder) Run(ctx context.Context) error {
	var w watch
	r.Facts() // compute the program's digest once, at start-up
	r.tasks.Go(r.takeOver)
	for clock.Tick(ctx, pollInterval) {
		now := clock.Now()
		s, last := r.Loop.State(), w.last
		events := w.update(s, now)
		for _, e := range events {
			if e.move.ID != "" {
				// Fetch the statistics at once, because a drained source may be switched off before the record is due.
				r.tasks.Go(func(ctx context.Context) { r.progressOf(ctx, e.move.ID) })
			}
		}
		r.backlog.edit(func(waiting []event) []event {
			waiting = append(waiting, events...)
			for i := range waiting {
				waiting[i].limit(s, last)
			}
			return slices.DeleteFunc(waiting, func(e event) bool {
				return now-e.ended > maxEventAge || r.Store.HasEvent(e.key)
			})
		})
		if r.Leader() == r.Self {
			r.begin(r.backlog.endedBefore(now - settleTime))
		}
	}
	return r.tasks.Run(ctx)
}

func (r *Recorder) record(ctx context.Context, e event) {
	if _, err := r.Write(ctx, r.draft(ctx, e)); err != nil {
		r.Log.Warn("cannot write a record", "of", e.key, "error", err)
	}
}

// draft returns the record for an event, without the hosts' measurements, which are added later.
func (r *Recorder) draft(ctx context.Context, e event) evidence.Draft {
	s := r.Loop.State()
	began := time.Now().Add(e.began - clock.Now())
	d := evidence.Draft{
		Since:     began.Add(e.since - e.began - applyLag),
		Guests:    e.guests,
		UnderTest: e.hosts,
		Record: evidence.Record{
			Kind:        e.kind,
			BeganMs:     began.UnixMilli(),
			Event:       e.key,
			RequestedBy: evidence.User{Name: e.by.Name, Role: e.by.Role, Via: e.by.Via},
			Override:    Override(e.override),
			Cause:       string(e.cause),
			Reason:      e.reason,
			Before:      e.before,
			Steps:       steps(s, e),
		},
	}
	for _, g := range e.guests {
		d.Limits = append(d.Limits, evidence.WithinBudget(g, s.Guests[g].BudgetMs)...)
	}
	switch e.kind {
	case evidence.Forced:
		d.Text = e.override.Text
	case evidence.Start:
		// Neither the time of the start nor the blackout is known, so the record states only the report.
		d.Text = fmt.Sprintf("host %s reports a start of guest %s without a quorum", e.start.Host, e.start.Guest)
		d.BeganMs, d.Steps = min(d.BeganMs, e.by.AtMs), []evidence.Step{{AtMs: e.by.AtMs, Text: e.start.Text}}
	case evidence.Drain:
		r.drainDraft(ctx, &d, e)
	case evidence.Failover:
		r.failoverDraft(ctx, &d, e)
	default:
		r.moveDraft(ctx, &d, e)
	}
	d.EndedMs, d.After = time.Now().UnixMilli(), places(r.Loop.State())
	if e.until > 0 {
		d.Until = began.Add(e.until - e.began)
		d.EndedMs, d.After = max(d.BeganMs, d.Until.UnixMilli()), e.after
	}
	return d
}

// Override converts o, the details of a use of --force, to the form used in records. It returns nil if o is nil.
func Override(o *replicated.Override) *evidence.Override {
	if o == nil {
		return nil
	}
	return &evidence.Override{By: evidence.User{Name: o.By.Name, Role: o.By.Role, Via: o.By.Via}, Text: o.Text}
}

func (r *Recorder) moveDraft(ctx context.Context, d *evidence.Draft, e event) {
	m := e.move
	d.Text = fmt.Sprintf("guest %s moves from %s to %s", m.Guest, m.From, m.To)
	d.Claim = "a planned move interrupts the guest for no longer than its budget, and only one instance runs"
	d.Outcome, d.OutcomeReason = string(m.Outcome), m.OutcomeReason
	p := r.progressOf(ctx, m.ID)
	d.Figures, d.Steps = p.figures, append(d.Steps, p.steps...)
	d.Stops = []evidence.Stop{evidence.StopOf(m.Guest, m.ID, p.figures)}
	slices.SortStableFunc(d.Steps, func(a, b evidence.Step) int { return int(a.AtMs - b.AtMs) })
}

func (r *Recorder) drainDraft(ctx context.Context, d *evidence.Draft, e event) {
	for _, m := range e.moves {
		d.Stops = append(d.Stops, evidence.StopOf(m.Guest, m.ID, r.progressOf(ctx, m.ID).figures))
	}
	d.Text = "host " + e.hosts[0] + " is taken out of service"
	for _, p := range places(r.Loop.State()) { // the record names the guests' new hosts as involved in the event
		if slices.Contains(e.guests, p.Guest) && !slices.Contains(d.UnderTest, p.Host) {
			d.UnderTest = append(d.UnderTest, p.Host)
		}
	}
	d.Claim = "a host is taken out of service without interrupting a guest for longer than its budget"
	if d.Outcome = evidence.OutcomeEmptied; !e.emptied {
		d.Outcome, d.OutcomeReason = "taken-back", "the host is in service again"
	}
}

// failoverDraft completes the record of a failover. It waits until the guest has booted and sends frames again.
func (r *Recorder) failoverDraft(ctx context.Context, d *evidence.Draft, e event) {
	guest := e.guests[0]
	d.Text = fmt.Sprintf("guest %s is restarted on %s: its instance on %s was lost", guest, e.start.Host, e.hosts[0])
	d.Claim = "a guest whose instance is lost is restarted, and never runs twice"
	d.Limits = evidence.RestartedWithin(guest, 0)
	g, _ := r.Config.Current().Guest(guest)
	d.Outcome, d.OutcomeReason = awaitRestored(ctx, time.UnixMilli(d.BeganMs), g.BootTimeout()+startTime,
		func(ago time.Duration) []evidence.Measurement {
			_, measured := r.Measurements(ctx, ago, e.guests)
			return measured
		})
}

// awaitRestored waits up to limit for a frame from a guest's new instance, and returns the outcome of the failover. The
// argument dead is a time at which the previous instance was known to be dead. measure returns the measurements for the
// period from the duration ago until now.
func awaitRestored(
	ctx context.Context, dead time.Time, limit time.Duration, measure func(ago time.Duration) []evidence.Measurement,
) (outcome, reason string) {
	for {
		ago := time.Since(dead)
		measured := measure(ago)
		switch {
		case slices.ContainsFunc(measured, func(m evidence.Measurement) bool { return m.SentWithin(ago) }):
			return evidence.OutcomeRestored, ""
		case ago < limit && clock.Pause(ctx, time.Second):
		case slices.ContainsFunc(measured, evidence.Measurement.Measurable):
			return "lost", fmt.Sprintf("the guest sent no frame on the station bus within %v", ago.Round(time.Second))
		default:
			return evidence.OutcomeRestarted, ""
		}
	}
}

// steps returns the entries of the cluster's event history that belong to the event.
func steps(s replicated.State, e event) (list []evidence.Step) {
	for _, line := range s.Events {
		about := slices.Contains(e.guests, line.Guest) || slices.Contains(e.hosts, line.Host)
		if e.move.ID != "" {
			about = line.Move == e.move.ID
		}
		if line.Index >= e.from && about && len(list) < maxSteps {
			list = append(list, evidence.Step{AtMs: line.By.AtMs, Text: strings.TrimSpace(line.Text)})
		}
	}
	return list
}

// maxSteps limits the steps in a record, so that it stays below evidence.MaxBytes. One step has up to 1 KiB.
const maxSteps = 64
