package snapshots

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/host/clock"
	"bumpless/appliance/vm"
	"bumpless/appliance/vm/diskmark"
	"bumpless/appliance/vm/diskview"
	"bumpless/ha/replicated"
)

// asFiles reports whether the guest's snapshots are separate files, and not inside its images.
func asFiles(s vm.Spec) bool { return len(s.LocalNodes()) > 0 }

func localDisks(all []vm.Disk) []vm.Disk {
	return slices.DeleteFunc(slices.Clone(all), func(d vm.Disk) bool { return !d.Local })
}

// fileImages implements images for a guest with local disks.
type fileImages struct {
	*Service
	folders folders
	holder  *holder
	epoch   uint64 // of the running instance; 0 for a stopped guest
}

// list also returns the internal snapshots that have not been imported yet.
func (x fileImages) list(ctx context.Context, disks []disk) ([][]entry, error) {
	l, err := x.folders.list()
	if err != nil {
		return nil, err
	}
	tables := make([][]entry, len(disks))
	for i, d := range disks {
		internal, err := x.tool().internal(ctx, d.Disk)
		if err != nil {
			return nil, err
		}
		all := l.Kept
		for _, s := range internal {
			all = append(all, without([]api.SnapshotFile{s.SnapshotFile}, l.Kept, l.Removed)...)
		}
		for _, s := range all {
			if s.Disk == d.Path {
				tables[i] = append(tables[i], entry{Name: s.Name, Seconds: s.AtMs / 1000})
			}
		}
	}
	return tables, nil
}

func (x fileImages) newFiles(disks []disk, name string) (list []api.SnapshotFile) {
	now := time.Now().UnixMilli()
	for _, d := range disks {
		list = append(list, api.SnapshotFile{Disk: d.Path, Name: name, AtMs: now})
	}
	return list
}

// take fixes the content of a running guest's disks. The function that it returns writes the files.
func (x fileImages) take(ctx context.Context, disks []disk, name string) (func(*operation) error, error) {
	list := x.newFiles(disks, name)
	if x.epoch == 0 {
		return func(*operation) error {
			return x.folders.create(list, func(i int, to *sparseFile) error {
				if disks[i].Local {
					if fault := x.image(disks[i]).Inspect().Fault(x.want()); fault != nil {
						return fault
					}
				}
				return x.tool().extract(ctx, disks[i].Disk, to)
			})
		}, nil
	}
	spec, _ := x.Hypervisor.Spec(x.folders.guest)
	instance := diskview.Instance{Monitor: x.Hypervisor.DaemonSocket(spec.Name, x.epoch), Disks: spec.Disks}
	opening, cancel := context.WithTimeout(ctx, api.CallTimeout)
	defer cancel()
	view, err := instance.Open(opening, x.Config.Current().StateDir)
	if err != nil {
		return nil, err
	}
	return func(o *operation) error {
		defer view.Close()
		ctx, giveUp := context.WithCancelCause(ctx)
		defer giveUp(nil)
		go func() { giveUp(x.watch(ctx, view)) }()
		return x.folders.create(list, func(i int, to *sparseFile) error {
			from := view.Disks[disks[i].index]
			if from == nil {
				return errors.New("the guest's instance does not have this disk")
			}
			if err := to.Truncate(from.Bytes); err != nil {
				return err
			}
			return eachBlock(ctx, from, from.Bytes, to.put, func(done int64) {
				o.report("%d %% of the disks are saved", (100*i+int(100*done/from.Bytes))/len(disks))
			})
		})
	}, nil
}

// watchInterval is the time between two checks of a view.
const watchInterval = 100 * time.Millisecond

// watch returns an error when a view must be given up, or nil when ctx ends.
func (x fileImages) watch(ctx context.Context, view *diskview.View) error {
	for clock.Pause(ctx, watchInterval) {
		if m, moving := x.State().Moves[x.folders.guest]; moving {
			return fmt.Errorf("the guest is being moved to host %s: take the snapshot again afterwards", m.To)
		}
		if err := view.CheckSpace(); err != nil {
			return err
		}
	}
	return nil
}

func (x fileImages) remove(ctx context.Context, disks []disk, name string) error {
	l, err := x.folders.list()
	for _, d := range disks {
		internal, _ := x.tool().internal(ctx, d.Disk) // the caller has just listed them
		for _, s := range internal {
			l.Kept = append(l.Kept, s.SnapshotFile)
		}
	}
	for _, s := range l.Kept {
		if s.Name == name {
			err = errors.Join(err, x.folders.remove(s))
		}
	}
	return err
}

// restore overwrites the images of a stopped guest. Until all of them are restored, they are marked as incomplete, so
// that the guest cannot start on a mixture. The replica keeps the previous data until it is resynchronised.
func (x fileImages) restore(ctx context.Context, disks []disk, name string) error {
	unlock, err := x.holder.lock(ctx)
	if err != nil {
		return err
	}
	importErr := x.importInternal(ctx, x.folders, x.holder)
	unlock()
	l, err := x.folders.list()
	if err != nil {
		return err
	}
	newest := map[string]string{}
	for _, s := range l.Kept {
		if s.Name == name {
			newest[s.Disk] = x.folders.path(s, dataSuffix)
		}
	}
	if len(newest) < len(disks) {
		return errors.Join(errors.New("the snapshot is incomplete on this host"), importErr)
	}
	if err := x.leaveReplicaBehind(ctx); err != nil {
		return err
	}
	var local []diskmark.Image
	for _, d := range disks {
		if d.Local {
			local = append(local, x.image(d))
		}
	}
	return diskmark.Overwrite(local, x.want, func() error {
		for _, d := range disks {
			if _, err := x.tool().run(ctx, "convert", "-n", "-t", "none", "-T", "none", "-f", "raw", "-O", d.Format,
				newest[d.Path], d.Path); err != nil {
				return fmt.Errorf("%w; repeat the command, because the guest cannot start until it has succeeded", err)
			}
		}
		return nil
	})
}

// leaveReplicaBehind commits that the stopped guest's replica is out of sync, which issues a new generation.
func (x fileImages) leaveReplicaBehind(ctx context.Context) error {
	before := x.State().Guests[x.folders.guest]
	if before.Replica.Host == "" {
		return nil
	}
	x.Propose(ctx, "restore/"+before.Name, replicated.Command{ReportReplica: &replicated.ReportReplica{
		Host: x.Self, Guest: before.Name, To: before.Replica.Host, Stopped: true,
		Epoch: before.Epoch, PrevIndex: before.Replica.Index,
	}})
	if !x.await(ctx, before.Name, func(g replicated.Guest) bool {
		return g.Replica.Index > before.Replica.Index && !g.Replica.InSync && g.DiskHost == x.Self && !g.WantRunning &&
			len(g.MayRun) == 0
	}) {
		return refuse(replicated.Stale, "the guest has been started, or there is no quorum; its disks are unchanged")
	}
	return nil
}

func (x fileImages) image(d disk) diskmark.Image {
	return diskmark.In(x.Config.Current().Site).Image(d.Disk)
}

func (x fileImages) want() diskmark.Want {
	return diskmark.Want{Site: x.Config.Current().Site.Site, Host: x.Self, Guest: x.State().Guests[x.folders.guest]}
}

// internalSnapshot is a snapshot inside a qcow2 image, which the vendor may have taken.
type internalSnapshot struct {
	api.SnapshotFile // the file that it is imported as
	id               string
}

var notInName = regexp.MustCompile(`[^a-zA-Z0-9._-]`)

// internal returns the snapshots inside a disk's image, which may be in use. It makes their names valid and unique.
func (tool closedImages) internal(ctx context.Context, d vm.Disk) (list []internalSnapshot, err error) {
	if d.Format != "qcow2" {
		return nil, nil
	}
	table, err := tool.table(ctx, d.Path, "-U")
	for _, e := range table {
		name := notInName.ReplaceAllString(e.Name, "-")
		if !validName.MatchString(name) || slices.ContainsFunc(list, func(s internalSnapshot) bool { return s.Name == name }) {
			name = fmt.Sprintf("s%.10s-%.50s", notInName.ReplaceAllString(e.ID, "-"), name)
		}
		list = append(list, internalSnapshot{api.SnapshotFile{Disk: d.Path, Name: name, AtMs: 1000 * e.Seconds}, e.ID})
	}
	return list, err
}

// extract writes the content of a disk to a file. options select a snapshot inside the image.
func (tool closedImages) extract(ctx context.Context, d vm.Disk, to *sparseFile, options ...string) error {
	from := slices.Concat(options, []string{"-f", d.Format, d.Path})
	out, err := tool.run(ctx, append([]string{"measure", "--output=json", "-O", "qcow2"}, from...)...)
	if err != nil {
		return err
	}
	var size struct {
		Bytes int64 `json:"required"`
	}
	if err := errors.Join(json.Unmarshal(out, &size), to.checkRoom(size.Bytes)); err != nil {
		return err
	}
	_, err = tool.run(ctx, slices.Concat([]string{"convert", "-t", "none", "-T", "none", "-O", "raw"}, from,
		[]string{to.Name()})...)
	return err
}

// importInternal copies the snapshots inside the guest's images to files, because a replica gets only the current
// content of an image. The images may be in use, since such a snapshot never changes. h must be locked.
func (s *Service) importInternal(ctx context.Context, f folders, h *holder) error {
	for _, d := range f.disks {
		instance := s.State().Guests[f.guest].Instance
		if last, done := h.imported[d.Path]; done && last == instance {
			continue
		}
		if err := s.tool().importFrom(ctx, f, d); err != nil {
			return fmt.Errorf("import the snapshots inside image %s on host %s: %w", d.Path, s.Self, err)
		}
		h.imported[d.Path] = instance
	}
	return nil
}

func (tool closedImages) importFrom(ctx context.Context, f folders, d vm.Disk) error {
	if _, err := os.Stat(d.Path); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	internal, err := tool.internal(ctx, d)
	if err != nil {
		return err
	}
	l, err := f.list()
	for _, s := range internal {
		for _, file := range without([]api.SnapshotFile{s.SnapshotFile}, l.Kept, l.Removed) {
			err = errors.Join(err, f.create([]api.SnapshotFile{file}, func(_ int, to *sparseFile) error {
				return tool.extract(ctx, d, to, "-U", "-l", "snapshot.id="+strings.ReplaceAll(s.id, ",", ",,"))
			}))
		}
	}
	return err
}
