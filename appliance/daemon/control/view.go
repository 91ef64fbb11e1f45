package control

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/daemon/identity/trust"
	"bumpless/appliance/host/clock"
	"bumpless/appliance/identity/pki"
	"bumpless/ha/replicated"
)

const (
	// viewCheckInterval is how soon the view shows a change that neither the event loop nor an alarm announces.
	viewCheckInterval = 100 * time.Millisecond
	// minViewInterval limits the CPU time of the views during a burst of changes.
	minViewInterval = 20 * time.Millisecond
	// certificatesInterval is the interval at which the certificates are read.
	certificatesInterval = 5 * time.Second
	// settleTimeout is the longest wait for the other hosts after the daemon has started. By then, a missing host or
	// leader has raised its alarm.
	settleTimeout = 12 * time.Second
)

// views passes each api.View to all readers. Views are made only while there is a reader.
type views struct {
	mu      sync.Mutex
	readers map[chan api.View]struct{}
	joined  chan struct{} // has a value after a reader has joined
	// certificates are read in the background, because a slow disk must not delay a view.
	certificates atomic.Pointer[[]api.CertificateExpiry]

	// Only the goroutine that makes the views uses these fields.
	leader        string // the last leader that was known
	leaderChanges uint64
}

// countLeaders notes the present leader, which may be "", and returns the number of changes so far.
func (v *views) countLeaders(leader string) uint64 {
	if leader != "" && v.leader != "" && leader != v.leader {
		v.leaderChanges++
	}
	v.leader = cmp.Or(leader, v.leader)
	return v.leaderChanges
}

// watchView handles api.WatchView.
func (b *Backend) watchView(ctx context.Context, _ api.Caller, _ api.Nothing, send func(api.View)) error {
	next := make(chan api.View, 1)
	b.views.mu.Lock()
	b.views.readers[next] = struct{}{}
	b.views.mu.Unlock()
	defer func() {
		b.views.mu.Lock()
		defer b.views.mu.Unlock()
		delete(b.views.readers, next)
	}()
	notify(b.views.joined)
	for {
		select {
		case v := <-next:
			send(v)
		case <-ctx.Done():
			return nil
		}
	}
}

func notify(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// publish gives view to each reader, in place of a view that the reader has not taken yet. It reports whether there is
// a reader.
func (v *views) publish(view api.View) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	for reader := range v.readers {
		select {
		case <-reader:
		default:
		}
		reader <- view
	}
	return len(v.readers) > 0
}

// PublishViews makes the views for api.WatchView until ctx ends.
func (b *Backend) PublishViews(ctx context.Context) {
	// A daemon that has just started knows no alarms yet, which would look healthy.
	b.Loop.AwaitWithin(ctx, settleTimeout, func(replicated.State) bool { return b.knowsTheSite() })
	for {
		select {
		case <-b.views.joined:
			b.publishWhileRead(ctx)
		case <-ctx.Done():
			return
		}
	}
}

// knowsTheSite reports whether this host knows a leader and has a report from every other host.
func (b *Backend) knowsTheSite() bool {
	reports := b.Alarms.Received()
	return b.Raft.Leader() != "" && !slices.ContainsFunc(b.Cluster.Others(), func(host string) bool {
		_, has := reports[host]
		return !has
	})
}

func (b *Backend) publishWhileRead(ctx context.Context) {
	var background sync.WaitGroup
	defer background.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	background.Go(func() {
		for more := true; more; more = clock.Tick(ctx, certificatesInterval) {
			b.views.certificates.Store(new(b.certificates()))
		}
	})
	due := make(chan struct{}, 1)
	background.Go(func() {
		for wait := b.Loop.NewWait(); wait(ctx, viewCheckInterval); {
			notify(due)
		}
	})
	pace := clock.Pace{Every: minViewInterval, Burst: 3}
	var shown string
	var expires time.Time
	for {
		// A daemon whose event loop hangs must not vouch for the site.
		if s := b.signature(); b.Loop.Running() && (s != shown || !time.Now().Before(expires)) {
			if !b.views.publish(b.view()) {
				return
			}
			shown, expires = s, clock.NextTick(api.ViewInterval)
		}
		select {
		case <-due:
		case <-b.Alarms.Changed():
		case <-b.views.joined:
			shown = ""
		case <-ctx.Done():
			return
		}
		pace.Wait()
	}
}

// signature returns a text that changes when the front ends must show a change at once. It omits ages and counters, and
// is much cheaper than a view.
func (b *Backend) signature() string {
	var s strings.Builder
	evidence := b.Supervisor.Evidence()
	leader := b.Raft.Leader()
	fmt.Fprint(&s, evidence.State.Index, leader, b.Cluster.LastContacts(leader) == nil)
	for _, g := range evidence.Guests {
		s.WriteString(string(evidence.Ability(g.Name).Condition))
	}
	for _, host := range b.Cluster.Paths() {
		for _, p := range host.Paths {
			fmt.Fprint(&s, p.Up)
		}
	}
	for _, a := range b.alarmsWith(evidence) {
		fmt.Fprint(&s, a.Key(), a.Priority, a.HiddenBy, a.Unknown, a.Clearing, a.Count, a.Shelved != nil)
	}
	return s.String()
}

// view returns the present view. It sends no request.
func (b *Backend) view() api.View {
	v := api.View{UptimeMs: clock.Now().Milliseconds(), Release: b.Release, ClockSynchronised: clock.Synchronised()}
	v.Status, v.Suppressed = b.status()
	if v.Streams, _ = b.Streams(context.Background(), api.StreamsRequest{}); v.Streams == nil { // a witness refuses
		v.Streams = []api.GuestStreams{}
	}
	v.History = b.Recorder.History(v.Guests)
	v.History.LeaderChanges, v.History.Refusals = b.views.countLeaders(v.Leader), b.Trail.Refusals()
	if list := b.views.certificates.Load(); list != nil {
		v.Certificates = *list
	}
	state := b.Loop.State()
	v.RecentMoves, v.Maintenance = recentMoves(state), maintenance(state, v.Status, b.Alarms.Reports())
	v.Health = []api.HostHealth{}
	for _, h := range v.Hosts {
		v.Health = append(v.Health, b.Cluster.Health(h.Name))
	}
	return v
}

// certificates returns the ends of the host's certificate and of the site's CA. An unreadable file has its own alarm.
func (b *Backend) certificates() (list []api.CertificateExpiry) {
	files := trust.FilesOf(b.Config.Current().Site, b.Self)
	for _, f := range []struct{ use, path string }{{"host", files.Cert}, {"authority", files.CA}} {
		if c, err := pki.Load(f.path); err == nil {
			list = append(list, api.CertificateExpiry{Use: f.use, AtMs: c.NotAfter.UnixMilli()})
		}
	}
	return list
}
