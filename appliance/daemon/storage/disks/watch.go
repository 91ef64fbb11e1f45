package disks

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/host/clock"
	"bumpless/appliance/storage/diskmark"
	"bumpless/appliance/vm"
	"bumpless/ha/agent"
	"bumpless/ha/replicated"
)

// A guest's images are checked at once after a change of the cluster state or of the guest's instance, and
// otherwise once per checkInterval. While a check runs, the next check waits for it in steps of pollInterval.
const (
	pollInterval  = 50 * time.Millisecond
	checkInterval = time.Second
)

// inputs are the values whose change makes a check of a guest's images due.
type inputs struct {
	index             uint64
	caughtUp, present bool
}

// lastCheck describes the latest check of a guest's images.
type lastCheck struct {
	inputs
	at    time.Duration
	ended chan struct{}
}

// Run checks the images of every guest until ctx ends. It does not wait for a check that hangs.
func (s *Service) Run(ctx context.Context) {
	checks := map[string]lastCheck{}
	for wait, pause := s.Loop.NewWait(), pollInterval; wait(ctx, pause); {
		pause = checkInterval
		summary, specs := s.Loop.Summary(), s.Hypervisor.AllSpecs()
		for name, spec := range specs {
			in := inputs{summary.Index, caughtUp(summary), hasInstance(summary, name)}
			last, known := checks[name]
			if known && !isClosed(last.ended) {
				pause = pollInterval
				continue
			}
			if known && last.inputs == in && clock.Now()-last.at < checkInterval/2 || !known && len(spec.Disks) == 0 {
				continue
			}
			ended := make(chan struct{})
			checks[name] = lastCheck{in, clock.Now(), ended}
			go func() {
				defer close(ended)
				s.check(ctx, name)
			}()
		}
		maps.DeleteFunc(checks, func(name string, last lastCheck) bool {
			if _, exists := specs[name]; exists || !isClosed(last.ended) {
				return false
			}
			s.raise(name)
			return true
		})
	}
}

func isClosed(c chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// caughtUp reports whether the host's cluster state is current. While a daemon replays the Raft log, the state may ask
// it to accept an image that has since been replaced.
func caughtUp(v agent.Summary) bool { return v.Leased && v.Index >= v.NeedIndex }

func hasInstance(v agent.Summary, guest string) bool {
	return slices.ContainsFunc(v.Instances, func(c agent.Observed) bool { return c.Guest == guest })
}

// check brings the marks, the cluster state and the alarms of one guest's images into agreement.
func (s *Service) check(ctx context.Context, name string) {
	for _, c := range s.checkLocked(ctx, name) {
		s.Propose(ctx, "disks "+name, c)
	}
}

func (s *Service) checkLocked(ctx context.Context, name string) (commands []replicated.Command) {
	defer s.lock(name)()
	now := s.Loop.Snapshot()
	summary := now.Summary(clock.Now())
	spec, _ := s.Hypervisor.Spec(name) // a removed guest has no disks
	if !hasInstance(summary, name) {
		if err := s.seal(spec); err != nil {
			s.Log.Warn("cannot seal the mark of an image", "guest", name, "error", err)
		}
	}
	g, known := now.State().Guests[name]
	if !known || !caughtUp(summary) {
		return nil
	}
	// The configuration can be ahead of the cluster state.
	images := slices.DeleteFunc(s.localImages(spec), func(i diskmark.Image) bool {
		_, known := g.Disks.Find(i.Path)
		return !known
	})
	var findings []diskmark.Finding
	for _, i := range images {
		findings = append(findings, i.Inspect())
	}
	w, reported := s.want(g), imageFault(g, s.Self)
	fault, responsible := faultOf(w, findings)
	switch {
	case !responsible:
		fault = reported
	case (fault == nil) != (reported == nil),
		fault != nil && (fault.Kind != reported.Kind || fault.Path != reported.Path):
		commands = append(commands, replicated.Command{
			ReportDiskFault: &replicated.ReportDiskFault{Host: s.Self, Guest: name, Fault: fault},
		})
	}
	alarms := s.alarmsOf(w, spec, images, fault)
	if fault == nil && awaitsMarks(w, images, summary.Instances) {
		if confirm, err := s.advance(ctx, w, images); err != nil {
			alarms = append(alarms, s.unusable(name, "", err.Error()))
		} else {
			commands = append(commands, replicated.Command{ConfirmDisks: confirm})
		}
	}
	s.raise(name, alarms...)
	return commands
}

// seal seals the marks of the guest's images, unless it has an instance. The guest's lock must be held.
func (s *Service) seal(spec vm.Spec) error {
	open := slices.DeleteFunc(s.localImages(spec), func(i diskmark.Image) bool { return !i.MaySeal() })
	if len(open) == 0 {
		return nil
	}
	existing, err := s.Hypervisor.Find() // the agent's summary can lack an instance that has just started
	if err != nil || slices.ContainsFunc(existing, func(c vm.Instance) bool { return c.Guest == spec.Name }) {
		return err
	}
	for _, i := range open {
		err = errors.Join(err, i.Seal())
	}
	return err
}

// imageFault returns the fault of the host's images that the cluster state has, unless it is an I/O error.
func imageFault(g replicated.Guest, host string) *replicated.DiskFault {
	for _, f := range g.Disks.Faults {
		if f.Host == host && f.Kind != replicated.ImageIOError {
			return &f
		}
	}
	return nil
}

// faultOf returns the first fault of a host's images, or nil. responsible is false if the cluster state does not rely
// on those images.
func faultOf(w diskmark.Want, findings []diskmark.Finding) (fault *replicated.DiskFault, responsible bool) {
	g := w.Guest
	switch {
	case g.DiskHost == w.Host, g.DiskHost == "" && imageFault(g, w.Host) != nil:
	case g.Replica.Host == w.Host && g.Replica.Consistent:
		w.Guest.Disks = replicated.Disks{Generation: g.Replica.Generation}
		for _, d := range g.Disks.List {
			if d.Unmarked == replicated.NewDisk { // the replica cannot have it yet
				isNew := func(f diskmark.Finding) bool { return f.Path == d.Path }
				findings = slices.DeleteFunc(slices.Clone(findings), isNew)
			}
			w.Guest.Disks.List = append(w.Guest.Disks.List, replicated.Disk{Path: d.Path, ID: d.ID})
		}
	default:
		return nil, false
	}
	for _, f := range findings {
		if fault := f.Fault(w); fault != nil {
			return fault, true
		}
	}
	return nil, true
}

// awaitsMarks reports whether the host should write the newest generation into its marks and confirm it. While the
// guest has an owner, that is only after its instance has started.
func awaitsMarks(w diskmark.Want, images []diskmark.Image, instances []agent.Observed) bool {
	g := w.Guest
	unmarked := slices.ContainsFunc(images, func(i diskmark.Image) bool {
		d, _ := g.Disks.Find(i.Path)
		return d.Unmarked != ""
	})
	started := slices.ContainsFunc(instances, func(c agent.Observed) bool {
		return c.Guest == g.Name && c.Epoch == g.Instance && (c.Status == agent.Running || c.Status == agent.Paused)
	})
	return len(images) > 0 && (g.AwaitsMarks(w.Host) || g.DiskHost == w.Host && unmarked) && (g.Owner == "" || started)
}

// advance writes the newest generation into the marks, and returns the confirmation.
func (s *Service) advance(
	ctx context.Context, w diskmark.Want, images []diskmark.Image,
) (*replicated.ConfirmDisks, error) {
	// The images may have been a replica with an unfinished resynchronisation. A start has undone that already.
	if w.Guest.Owner == "" && slices.ContainsFunc(images, hasUndo) {
		if err := s.Release(ctx, w.Guest.Name); err != nil {
			return nil, err
		}
	}
	c := &replicated.ConfirmDisks{Host: s.Self, Guest: w.Guest.Name, Generation: w.Guest.Disks.Issued}
	for _, i := range images {
		if err := i.Advance(w); err != nil {
			return nil, err
		}
		d, _ := w.Guest.Disks.Find(i.Path)
		c.IDs = append(c.IDs, d.ID)
	}
	return c, nil
}

func hasUndo(i diskmark.Image) bool {
	_, err := os.Stat(i.UndoPath())
	return err == nil
}

// alarmsOf returns the alarms about a guest's images on this host. fault concerns its local images, or nil.
func (s *Service) alarmsOf(
	w diskmark.Want, spec vm.Spec, images []diskmark.Image, fault *replicated.DiskFault,
) (alarms []api.Alarm) {
	g := w.Guest
	switch {
	case fault != nil && (g.DiskHost == s.Self || g.DiskHost == ""):
		alarms = append(alarms, s.faulty(g.Name, fault))
	case g.Replica.Host == s.Self:
		for _, i := range images {
			if err := i.InTheWay(w); err != nil {
				alarms = append(alarms, s.unusable(g.Name, i.Path, err.Error()))
			} else if fault != nil && fault.Path == i.Path && g.Owner == "" {
				alarms = append(alarms, s.unusable(g.Name, i.Path,
					fault.Error()+"; this replica is rebuilt when the guest runs again"))
			}
		}
	}
	if g.Owner != "" && g.Owner != s.Self {
		for _, path := range sharedFiles(spec) {
			if !diskmark.IsShared(path, w.Site) {
				alarms = append(alarms, s.unusable(g.Name, path, notShared(path, s.Self, g.Owner)))
			}
		}
	}
	return alarms
}

// SetAside is the alarm.Source of the files that were set aside on this host.
type SetAside struct{ Service *Service }

// Name implements alarm.Source.
func (SetAside) Name() string { return "data that was set aside" }

// Read implements alarm.Source.
func (a SetAside) Read(context.Context) (alarms []api.Alarm, err error) {
	entries, err := a.Service.store().Entries()
	for _, r := range entries {
		if r.Reason == "" {
			continue
		}
		if _, err := os.Lstat(r.Path); !errors.Is(err, fs.ErrNotExist) {
			alarms = append(alarms, api.NewAlarm(api.AlarmDiskSetAside,
				api.Subject{Host: a.Service.Self, Guest: r.Guest, Component: r.Path},
				fmt.Sprintf("an image of guest %s on host %s was set aside, because %s: if its data is not needed, "+
					"run `bumpless disk delete %[2]s %[4]s`", r.Guest, a.Service.Self, r.Reason, r.Path)))
		}
	}
	return alarms, err
}
