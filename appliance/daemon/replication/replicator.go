package replication

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/api/rpc"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/alarm"
	"bumpless/appliance/daemon/service"
	"bumpless/appliance/vm"
	"bumpless/ha/agent"
	"bumpless/ha/replicated"
)

// Hypervisor of this host, as far as disks need it.
type Hypervisor interface {
	Spec(guest string) (vm.Spec, bool)
	DaemonSocket(guest string, epoch uint64) string
	ReplicaSocket(guest string, epoch uint64, node string) string
}

// KeeperDeps are the dependencies of a Keeper.
type KeeperDeps struct {
	Log        *slog.Logger
	Config     *config.Live
	Self       string // name of this host
	Hypervisor Hypervisor
	State      func() replicated.State
	Copies     func() []agent.Observed // of this host
	Peer       func(host string) *rpc.Client
	// Say enters this host's own word into the log.
	Say    func(ctx context.Context, key string, c replicated.Command)
	Alarms *alarm.Registry
}

// Keeper has the disks of this host's guests copied to other hosts.
type Keeper struct {
	KeeperDeps

	mu      sync.Mutex
	mirrors map[string]*running // by guest

	tasks service.Tasks
}

// NewKeeper returns a Keeper. It panics if a dependency is missing.
func NewKeeper(d KeeperDeps) *Keeper { return &Keeper{KeeperDeps: service.Require(d)} }

// running mirror, or one that has ended and is not begun before next.
type running struct {
	epoch  uint64
	to     string
	cancel context.CancelFunc
	done   chan struct{}
	pause  time.Duration
	next   time.Time
}

// Pauses between two copies, when one was lost.
const (
	firstPause = 5 * time.Second
	mostPause  = time.Minute
)

// Run looks every second which guests need a mirror.
func (k *Keeper) Run(ctx context.Context) error {
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return k.tasks.Run(ctx)
		case <-ticker.C:
		}
		for _, c := range k.Copies() {
			if spec, _ := k.Hypervisor.Spec(c.Guest); len(spec.ReplicatedNodes()) > 0 {
				k.begin(c, spec.ReplicatedNodes())
			}
		}
	}
}

// wants: the copy runs here for good, or is paused here by order.
func wants(s replicated.State, self string, c agent.Observed) bool {
	g := s.Guests[c.Guest]
	_, moving := s.Moves[c.Guest]
	settled := c.Status == agent.Running || c.Status == agent.Paused && g.Paused()
	return settled && g.Owner == self && g.Instance == c.Epoch && !moving
}

func (k *Keeper) begin(c agent.Observed, nodes []string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	s := k.State() // now: Suspend may have been called for a move that it shows
	if !wants(s, k.Self, c) {
		return
	}
	r := k.mirrors[c.Guest]
	if r != nil && r.epoch == c.Epoch && (r.lives() || time.Now().Before(r.next)) {
		return
	}
	if r != nil && r.lives() { // of a copy that is gone
		r.cancel()
		return
	}
	failed := ""
	if r != nil && r.epoch == c.Epoch && !r.next.IsZero() {
		failed = r.to
	}
	to := place(s, k.Self, s.Guests[c.Guest], failed)
	if to == "" {
		k.raiseAlarm(api.AlarmNoReplica, c.Guest, fmt.Sprintf("guest %s: no other server can have the copy of its disks now", c.Guest))
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	next := &running{epoch: c.Epoch, to: to, cancel: cancel, done: make(chan struct{}), pause: firstPause}
	if r != nil && r.epoch == c.Epoch {
		next.pause = min(2*r.pause, mostPause)
	}
	if k.mirrors == nil {
		k.mirrors = map[string]*running{}
	}
	k.mirrors[c.Guest] = next
	m := &mirror{keeper: k, guest: c.Guest, epoch: c.Epoch, nodes: nodes, to: to, lost: make(chan error, 1)}
	k.tasks.Go(func(daemon context.Context) {
		defer context.AfterFunc(daemon, cancel)()
		k.keep(ctx, daemon, m, next)
	})
}

func (r *running) lives() bool {
	select {
	case <-r.done:
		return false
	default:
		return true
	}
}

func (k *Keeper) keep(ctx, daemon context.Context, m *mirror, r *running) {
	defer close(r.done)
	began := time.Now()
	err := m.run(ctx, daemon)
	r.next = time.Now().Add(r.pause)
	if time.Since(began) > mostPause {
		r.pause = firstPause / 2
	}
	if errors.Is(err, context.Canceled) || errors.Is(err, errPlace) || err == nil || !k.runs(m.guest, m.epoch) {
		r.next = time.Time{} // by order, or the guest's end: nothing is wrong
		k.clearAlarm(m.guest)
		return
	}
	k.Log.Warn("the copy of a guest's disks is given up", "guest", m.guest, "on", m.to, "error", err, "next_in", r.pause)
	k.raiseAlarm(api.AlarmReplicaBehind, m.guest, fmt.Sprintf("guest %s: the copy of its disks on host %s is not in sync; this host's log says why", m.guest, m.to))
}

// raiseAlarm replaces the alarm about the guest's replica.
func (k *Keeper) raiseAlarm(id api.AlarmID, guest, text string) {
	k.Alarms.Set("replica/"+guest, api.NewAlarm(id, api.Subject{Guest: guest}, text))
}

func (k *Keeper) clearAlarm(guest string) { k.Alarms.Set("replica/" + guest) }

// progress updates the alarm of a replica that is being synchronised. part runs from 0 to 1.
func (k *Keeper) progress(m *mirror, part float64) {
	if part < 1 {
		k.raiseAlarm(api.AlarmReplicaSyncing, m.guest, fmt.Sprintf("guest %s: its disks are being copied to host %s, and are on this host only until then", m.guest, m.to))
	} else if told(k.State().Guests[m.guest], m.to, true, m.claimed) {
		k.clearAlarm(m.guest)
	}
}

// place of the copy: where it was, or another server that could run the guest. The one where it
// has just failed comes last.
func place(s replicated.State, self string, g replicated.Guest, failed string) string {
	var able []string
	for name, h := range s.Hosts {
		if name == self || h.Role != replicated.Server || h.Service != replicated.InService || h.Hypervisor != g.Hypervisor {
			continue
		}
		partner := false
		for _, p := range s.Guests {
			_, there := p.MayRun[name]
			partner = partner || there && g.Group != "" && p.Group == g.Group && p.Name != g.Name
		}
		if !partner {
			able = append(able, name)
		}
	}
	slices.Sort(able)
	if i := slices.Index(able, failed); i >= 0 && len(able) > 1 {
		able = slices.Delete(able, i, i+1)
	}
	switch {
	case slices.Contains(able, g.Replica.Host):
		return g.Replica.Host
	case slices.Contains(able, g.Preferred):
		return g.Preferred
	case len(able) > 0:
		return able[0]
	}
	return ""
}

// Suspend ends the guest's mirror before a move, which copies the disks itself.
func (k *Keeper) Suspend(ctx context.Context, guest string) error {
	k.mu.Lock()
	r := k.mirrors[guest]
	k.mu.Unlock()
	if r == nil {
		return nil
	}
	r.cancel()
	select {
	case <-r.done:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("the copy of guest %s's disks does not end: %w", guest, ctx.Err())
	}
}

// runs: the copy's process is there.
func (k *Keeper) runs(guest string, epoch uint64) bool {
	return slices.ContainsFunc(k.Copies(), func(c agent.Observed) bool { return c.Guest == guest && c.Epoch == epoch })
}
