package snapshots

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/alarm"
	"bumpless/appliance/daemon/cluster"
	"bumpless/appliance/daemon/service"
	"bumpless/appliance/vm"
	"bumpless/ha/agent"
	"bumpless/ha/replicated"
	"bumpless/migrate/qmp"
)

// Hypervisor is the part of this host's hypervisor that snapshots use.
type Hypervisor interface {
	Spec(guest string) (vm.Spec, bool)
	DaemonSocket(guest string, epoch uint64) string
	AgentSocket(guest string, epoch uint64) string
	Find() ([]vm.Instance, error)
}

// Deps are the dependencies of a Service.
type Deps struct {
	Log        *slog.Logger
	Self       string
	Config     *config.Live
	Hypervisor Hypervisor
	Cluster    *cluster.Member
	State      func() replicated.State
	Instances  func() []agent.Observed // returns the instances on this host
	Alarms     *alarm.Registry
	// Propose proposes a Raft command in this host's name.
	Propose func(ctx context.Context, key string, c replicated.Command)
	// ClockIsRight reports whether this host's clock is synchronised.
	ClockIsRight func() bool
}

// Service handles snapshot requests from users and other hosts.
type Service struct {
	Deps

	mu         sync.Mutex // guards the maps, whose keys are guests
	operations map[string]*operation
	turns      map[string]*turn
	holders    map[string]*holder

	tasks service.Tasks
}

// New returns a Service. It panics if a dependency is missing.
func New(d Deps) *Service {
	return &Service{
		Deps:       service.Require(d),
		operations: map[string]*operation{},
		turns:      map[string]*turn{},
		holders:    map[string]*holder{},
	}
}

func (s *Service) tool() closedImages {
	return closedImages(vm.ImageTool(s.Config.Current().QEMU.Binary))
}

// validName matches valid snapshot names. They start with a letter, because qemu-img treats a number as a snapshot ID.
var validName = regexp.MustCompile(`^[a-zA-Z][a-zA-Z0-9._-]{0,63}$`)

// change takes, restores or removes a snapshot for a user.
func (s *Service) change(
	ctx context.Context, by api.Caller, r api.PeerSnapshotRequest,
) (done api.SnapshotDone, err error) {
	if !validName.MatchString(r.Name) {
		return done, refuse(replicated.Malformed,
			"snapshot %.80q: the name must be a letter followed by up to 63 letters, digits, dots, "+
				"dashes or underscores", r.Name)
	}
	state, err := s.Cluster.StateForRequest(ctx)
	if err != nil {
		return done, err
	}
	command := replicated.Command{
		Version: replicated.CommandVersion,
		By:      replicated.Requester{Name: by.Name, Role: by.Role, AtMs: time.Now().UnixMilli()},
		RequestSnapshot: &replicated.RequestSnapshot{
			Guest:  r.Guest,
			Change: replicated.SnapshotChange(r.Change),
			Name:   r.Name,
		},
		Force: r.Force,
	}
	forced, err := s.Cluster.Check(ctx, state, command)
	if err != nil {
		return done, err
	}
	defer func() { done.Text += forced }()
	host, err := s.place(state.Guests[r.Guest])
	if err != nil {
		return done, err
	}
	trial := r
	trial.DryRun = true
	if done, err = s.at(ctx, host, trial); err != nil || r.DryRun {
		return done, err
	}
	if err := s.Cluster.Submit(ctx, command); err != nil {
		return api.SnapshotDone{}, err
	}
	return s.at(ctx, host, r)
}

// Await handles api.AwaitSnapshot.
func (s *Service) Await(ctx context.Context, r api.SnapshotRequest) (api.SnapshotDone, error) {
	g, known := s.State().Guests[r.Guest]
	if !known {
		return api.SnapshotDone{}, refuse(replicated.NotFound, "no guest is named %.80q: see `bumpless guests`", r.Guest)
	}
	host, err := s.place(g)
	if err != nil {
		return api.SnapshotDone{}, err
	}
	return s.at(ctx, host, api.PeerSnapshotRequest{SnapshotRequest: r, Change: await})
}

// Snapshots handles api.ListSnapshots.
func (s *Service) Snapshots(ctx context.Context, r api.GuestNameRequest) ([]api.Snapshot, error) {
	g, known := s.Cluster.NewestState(ctx).Guests[r.Guest]
	if !known {
		return nil, refuse(replicated.NotFound, "no guest is named %.80q: see `bumpless guests`", r.Guest)
	}
	host, err := s.place(g)
	if err != nil {
		return nil, err
	}
	if host == s.Self {
		return s.SnapshotsHere(ctx, r)
	}
	return api.PeerListSnapshots.Call(ctx, s.Cluster.Peer(host), r)
}

// place returns the host that handles the guest's snapshots: its own host. For a stopped guest, it is
// the host with its local disks, or else any server.
func (s *Service) place(g replicated.Guest) (string, error) {
	_, runs := g.MayRun[g.Owner]
	switch {
	case runs:
		return g.Owner, nil
	case len(g.MayRun) > 0:
		return "", refuse(replicated.MayStillRun,
			"guest %s may still run on a host that does not answer: see `bumpless explain %s`", g.Name, g.Name)
	case g.DiskHost != "":
		return g.DiskHost, nil
	case g.LocalDisk && g.Preferred != "":
		return g.Preferred, nil
	case slices.Contains(s.Config.Current().Servers(), s.Self):
		return s.Self, nil
	case slices.Contains(s.Config.Current().Servers(), g.Preferred):
		return g.Preferred, nil
	}
	return s.Config.Current().Servers()[0], nil
}

func (s *Service) at(ctx context.Context, host string, r api.PeerSnapshotRequest) (api.SnapshotDone, error) {
	if host == s.Self {
		return s.SnapshotHere(ctx, r)
	}
	return api.PeerSnapshot.Call(ctx, s.Cluster.Peer(host), r)
}

// mayWrite returns a refusal unless the guest's disks and their folders of snapshots are below disk_dirs.
func (s *Service) mayWrite(guest string, disks []disk) error {
	site := s.Config.Current()
	for _, d := range disks {
		if d.Ceph != nil {
			continue
		}
		err := site.CheckDiskPath(d.Path)
		if err == nil {
			err = site.CheckDiskPath(folders{guest: guest}.path(api.SnapshotFile{Disk: d.Path}, dataSuffix))
		}
		if err != nil {
			return refuse(replicated.NotAllowed, "host %s: %v", s.Self, err)
		}
	}
	return nil
}

// openDisks returns the guest's disks and the means to access them, which is QEMU if the guest runs here and otherwise
// qemu-img, unless the snapshots are files. epoch is 0 for a stopped guest. The caller must call end.
func (s *Service) openDisks(
	ctx context.Context, name string,
) (list []disk, at images, epoch uint64, end func(), err error) {
	end = func() {}
	spec, _ := s.Hypervisor.Spec(name)
	g := s.State().Guests[name]
	if list, err = snapshotDisks(spec, g.Hypervisor); err != nil {
		return nil, nil, 0, end, err
	}
	if err := s.mayWrite(name, list); err != nil {
		return nil, nil, 0, end, err
	}
	if len(g.MayRun) > 0 {
		if epoch = g.Instance; g.Owner != s.Self || !s.runs(name, epoch) {
			return nil, nil, 0, end, refuse(replicated.Stale,
				"guest %s does not run on host %s now: check `bumpless guests` and try again", name, s.Self)
		}
	}
	if f, h, ok := s.holding(name); ok {
		return list, fileImages{s, f, h, epoch}, epoch, end, nil
	}
	if epoch == 0 {
		return list, s.tool(), 0, end, nil
	}
	monitor, err := qmp.Dial(ctx, s.Hypervisor.DaemonSocket(name, g.Instance))
	if err != nil {
		return nil, nil, 0, end, err
	}
	return list, openImages{monitor}, g.Instance, func() { monitor.Close() }, nil
}

// SnapshotsHere handles api.PeerListSnapshots.
func (s *Service) SnapshotsHere(ctx context.Context, r api.GuestNameRequest) ([]api.Snapshot, error) {
	disks, at, _, end, err := s.openDisks(ctx, r.Guest)
	if err != nil {
		return nil, err
	}
	defer end()
	tables, err := at.list(ctx, disks)
	if err != nil {
		return nil, fmt.Errorf("list the snapshots of guest %s: %w", r.Guest, err)
	}
	return merge(disks, tables), nil
}

// SnapshotHere handles api.PeerSnapshot.
func (s *Service) SnapshotHere(ctx context.Context, r api.PeerSnapshotRequest) (done api.SnapshotDone, err error) {
	o := s.lastOperation(r.Guest)
	switch {
	case r.Change == await && (o == nil || o.name != r.Name):
		return done, refuse(replicated.NotFound, "host %s does not know how the operation on snapshot %.80s has ended, "+
			"because its daemon was restarted or the guest has left: see `bumpless guest snapshots %s`", s.Self, r.Name,
			r.Guest)
	case r.Change == await:
	case r.DryRun && !s.isHeld(r.Guest):
		return s.perform(ctx, r, nil)
	case r.DryRun:
		return done, o.busy(r.Guest)
	default:
		o, err = s.begin(r, func(ctx context.Context, o *operation) (api.SnapshotDone, error) { return s.perform(ctx, r, o) })
		if err != nil {
			return done, err
		}
	}
	return o.answer(ctx)
}

// perform checks the request, and carries it out unless it is a dry run.
func (s *Service) perform(ctx context.Context, r api.PeerSnapshotRequest, o *operation) (done api.SnapshotDone, err error) {
	opening, cancel := context.WithTimeout(ctx, api.CallTimeout)
	defer cancel()
	disks, at, epoch, end, err := s.openDisks(opening, r.Guest)
	if err != nil {
		return done, err
	}
	defer end()
	tables, err := at.list(opening, disks)
	if err != nil {
		return done, err
	}
	if err := checkRequest(r, merge(disks, tables)); err != nil {
		return done, err
	}
	done.Text = resultMessage(r)
	if r.DryRun {
		done.Text = api.DryRunText(done.Text)
		return done, nil
	}
	switch r.Change {
	case take:
		var finish func(*operation) error
		err = s.take(opening, r, epoch, &done, func() (err error) {
			finish, err = at.take(ctx, disks, r.Name)
			return err
		})
		if finish != nil {
			err = errors.Join(err, finish(o))
		}
	case remove:
		err = at.remove(ctx, having(disks, tables, r.Name), r.Name)
	case restore:
		stopped, can := at.(restorer)
		if !can || epoch != 0 {
			return done, refuse(replicated.MayStillRun, "guest %s is running: run `bumpless stop %s` first", r.Guest,
				r.Guest)
		}
		err = stopped.restore(ctx, disks, r.Name)
	}
	if err != nil {
		return api.SnapshotDone{}, fmt.Errorf("%s snapshot %s of guest %s: %w", r.Change, r.Name, r.Guest, err)
	}
	if o.released.Store(true); r.Change != restore {
		done.Text += s.share(ctx, r.Guest, o)
	}
	return done, nil
}

// share brings the server with the guest's replica up to date. It returns a clause that states the result, or "" for a
// guest without local disks.
func (s *Service) share(ctx context.Context, guest string, o *operation) string {
	g := s.State().Guests[guest]
	to := otherHolder(g, s.Self)
	switch {
	case !g.LocalDisk:
		return ""
	case to == "":
		return "; the guest has no replica, so only host " + s.Self + " has its snapshots"
	}
	err := s.Carry(ctx, guest, to, func(percent int) { o.report("%d %% are copied to host %s", percent, to) })
	if err != nil {
		return fmt.Sprintf("; host %s is not up to date yet, and host %s keeps trying: %v", to, s.Self, err)
	}
	return fmt.Sprintf("; this holds on hosts %s and %s", s.Self, to)
}

// take calls do, which takes a snapshot. If the guest is running and has a guest agent, its file systems are frozen
// meanwhile.
func (s *Service) take(
	ctx context.Context, r api.PeerSnapshotRequest, epoch uint64, done *api.SnapshotDone, do func() error,
) error {
	if epoch == 0 {
		return do()
	}
	endTurn, err := s.beginTurn(ctx, r.Guest, epoch)
	if err != nil {
		return err
	}
	defer endTurn()
	state := s.State()
	if _, moving := state.Moves[r.Guest]; moving {
		return refuse(replicated.Moving, "guest %s is being moved: try again when the move has ended", r.Guest)
	}
	freezeErr := fmt.Errorf("the guest has no port for a guest agent: set `agent: true` (`bumpless guest edit %s`)",
		r.Guest)
	var held time.Duration
	if spec, _ := s.Hypervisor.Spec(r.Guest); spec.Agent {
		held, freezeErr, err = s.withFrozenFS(ctx, r.Guest, epoch, config.Ms(state.Guests[r.Guest].BudgetMs), do)
	} else {
		err = do()
	}
	if freezeErr != nil {
		done.NotFrozen = freezeErr.Error()
		done.Text += fmt.Sprintf("; its file systems were not frozen, so they are in the same state as after a power "+
			"cut: %v", freezeErr)
	} else {
		done.FrozenMs = float64(held.Microseconds()) / 1000
		done.Text += fmt.Sprintf("; its file systems were frozen for %v", held.Round(100*time.Microsecond))
	}
	return err
}

// checkRequest returns an error if the request conflicts with the guest's existing snapshots.
func checkRequest(r api.PeerSnapshotRequest, all []api.Snapshot) error {
	i := slices.IndexFunc(all, func(s api.Snapshot) bool { return s.Name == r.Name })
	switch {
	case i >= 0 && r.Change == take:
		return refuse(replicated.AlreadyExists, "guest %s has a snapshot %s already: choose another name, or remove it",
			r.Guest, r.Name)
	case r.Change == take:
		return nil
	case i < 0:
		return refuse(replicated.NotFound, "guest %s has no snapshot %s: see `bumpless guest snapshots %s`", r.Guest,
			r.Name, r.Guest)
	case len(all[i].Missing) > 0 && r.Change == restore:
		return refuse("missing-prerequisite", "snapshot %s of guest %s lacks %s, so it cannot be restored on all disks",
			r.Name, r.Guest, strings.Join(all[i].Missing, " and "))
	}
	return nil
}

func resultMessage(r api.PeerSnapshotRequest) string {
	switch r.Change {
	case restore:
		return fmt.Sprintf("guest %s's disks are restored to snapshot %s; all later writes are lost", r.Guest, r.Name)
	case remove:
		return fmt.Sprintf("snapshot %s of guest %s is removed", r.Name, r.Guest)
	}
	return fmt.Sprintf("guest %s's disks are saved as snapshot %s", r.Guest, r.Name)
}

func (s *Service) runs(guest string, epoch uint64) bool {
	return slices.ContainsFunc(s.Instances(), func(c agent.Observed) bool {
		return c.Guest == guest && c.Epoch == epoch && c.Status == agent.Running
	})
}

// MayStop waits for a running snapshot to finish, because a move must not stop a guest with frozen file systems.
// Later snapshots are refused, since the cluster state shows the move.
func (s *Service) MayStop(ctx context.Context, guest string) error {
	ctx, cancel := context.WithTimeout(ctx, 2*thawTimeout)
	defer cancel()
	for s.isHeld(guest) {
		select {
		case <-ctx.Done():
			return fmt.Errorf("a snapshot of guest %s is being taken", guest)
		case <-time.After(10 * time.Millisecond):
		}
	}
	return nil
}
