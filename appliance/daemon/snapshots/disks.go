package snapshots

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/host/background"
	"bumpless/appliance/vm"
	"bumpless/ha/replicated"
	"bumpless/migrate/qmp"
)

// disk is a guest disk that supports snapshots.
type disk struct {
	vm.Disk
	index int // in the guest's definition
}

// snapshotDisks returns the guest's writable disks. It fails unless all of them support snapshots.
func snapshotDisks(s vm.Spec, hypervisor string) (list []disk, err error) {
	if hypervisor == config.XenHypervisor {
		return nil, refuse("missing-prerequisite",
			"guest %s runs under Xen, and its disks are devices without snapshots: run `bumpless stop %s`, "+
				"and take the snapshot with the storage's own tools", s.Name, s.Name)
	}
	for i, d := range s.Disks {
		switch {
		case d.ReadOnly:
			continue
		case asFiles(s) && strings.HasPrefix(d.Path, "/dev/"):
			return nil, refuse("missing-prerequisite",
				"disk %s of guest %s is a block device, so there is no folder for its snapshots: "+
					"stop the guest, and take the snapshot with the storage's own tools", d.Path, s.Name)
		case d.Ceph != nil:
			return nil, refuse("missing-prerequisite",
				"disk %s of guest %s is in Ceph, which has its own snapshots: stop the guest, "+
					"then run `rbd snap create %s@NAME`; to restore, stop the guest and run `rbd snap rollback`",
				d.Path, s.Name, d.Ceph)
		case d.Format != "qcow2" && !asFiles(s):
			return nil, refuse("missing-prerequisite",
				"disk %s of guest %s is shared and %s, which has no snapshots: stop the guest, "+
					"convert the disk with `qemu-img convert -O qcow2`, and set `format: qcow2` "+
					"(`bumpless guest edit %s`)", d.Path, s.Name, d.Format, s.Name)
		}
		list = append(list, disk{d, i})
	}
	if len(list) == 0 {
		return nil, refuse("missing-prerequisite", "guest %s has no writable disk", s.Name)
	}
	return list, nil
}

// entry is one row of an image's snapshot table, as QEMU and qemu-img print it.
type entry struct {
	ID      string `json:"id"`
	Name    string `json:"name"`
	Seconds int64  `json:"date-sec"`
}

// images performs snapshot operations on all disks of a guest.
type images interface {
	list(context.Context, []disk) ([][]entry, error)
	// take affects either all disks or none. The guest's later writes are not in the snapshot. If finish is not nil, the
	// caller must call it to complete the snapshot.
	take(context.Context, []disk, string) (finish func(*operation) error, err error)
	remove(context.Context, []disk, string) error
}

// restorer reverts the disks of a stopped guest to a snapshot.
type restorer interface {
	restore(context.Context, []disk, string) error
}

// merge combines the disks' snapshot tables into one list, oldest first, and notes which disks lack each snapshot.
func merge(disks []disk, tables [][]entry) []api.Snapshot {
	list := []api.Snapshot{}
	for i, table := range tables {
		for _, e := range table {
			if !slices.ContainsFunc(list, func(s api.Snapshot) bool { return s.Name == e.Name }) {
				s := api.Snapshot{Name: e.Name, AtMs: e.Seconds * 1000}
				for j, other := range tables {
					if j != i && !slices.ContainsFunc(other, func(o entry) bool { return o.Name == e.Name }) {
						s.Missing = append(s.Missing, disks[j].Path)
					}
				}
				list = append(list, s)
			}
		}
	}
	slices.SortStableFunc(list, func(a, b api.Snapshot) int { return int(a.AtMs/1000 - b.AtMs/1000) })
	return list
}

// having returns the disks that contain the named snapshot.
func having(disks []disk, tables [][]entry, name string) (list []disk) {
	for i, table := range tables {
		if slices.ContainsFunc(table, func(e entry) bool { return e.Name == name }) {
			list = append(list, disks[i])
		}
	}
	return list
}

// openImages implements images for a running guest, through its QEMU monitor.
type openImages struct{ *qmp.Client }

func (q openImages) list(ctx context.Context, disks []disk) ([][]entry, error) {
	var nodes []struct {
		Name  string `json:"node-name"`
		Image struct {
			Snapshots []entry `json:"snapshots"`
		} `json:"image"`
	}
	if err := q.Execute(ctx, "query-named-block-nodes", map[string]bool{"flat": true}, &nodes); err != nil {
		return nil, err
	}
	tables := make([][]entry, len(disks))
	for i, d := range disks {
		for _, n := range nodes {
			if n.Name == vm.Node(d.index) {
				tables[i] = n.Image.Snapshots
			}
		}
	}
	return tables, nil
}

// take snapshots all disks at the same instant. QEMU blocks the guest's writes meanwhile, and undoes the transaction
// if any disk fails.
func (q openImages) take(ctx context.Context, disks []disk, name string) (func(*operation) error, error) {
	var actions []any
	for _, d := range disks {
		actions = append(actions, map[string]any{
			"type": "blockdev-snapshot-internal-sync",
			"data": map[string]string{"device": vm.Node(d.index), "name": name},
		})
	}
	return nil, q.Execute(ctx, "transaction", map[string]any{"actions": actions}, nil)
}

func (q openImages) remove(ctx context.Context, disks []disk, name string) (err error) {
	for _, d := range disks {
		err = errors.Join(err,
			q.Execute(ctx, "blockdev-snapshot-delete-internal-sync", map[string]string{"device": vm.Node(d.index), "name": name},
				nil))
	}
	return err
}

// closedImages implements images for a stopped guest. Its value is the path of qemu-img.
type closedImages string

func (tool closedImages) list(ctx context.Context, disks []disk) (tables [][]entry, err error) {
	tables = make([][]entry, len(disks))
	for i, d := range disks {
		if tables[i], err = tool.table(ctx, d.Path); err != nil {
			return nil, err
		}
	}
	return tables, nil
}

// table returns the snapshots inside a qcow2 image.
func (tool closedImages) table(ctx context.Context, path string, options ...string) ([]entry, error) {
	out, err := tool.run(ctx, slices.Concat([]string{"info", "-f", "qcow2", "--output=json"}, options, []string{path})...)
	if err != nil {
		return nil, err
	}
	var info struct {
		Snapshots []entry `json:"snapshots"`
	}
	if err := json.Unmarshal(out, &info); err != nil {
		return nil, fmt.Errorf("read the snapshots of %s: %w", path, err)
	}
	return info.Snapshots, nil
}

func (tool closedImages) take(ctx context.Context, disks []disk, name string) (func(*operation) error, error) {
	for i, d := range disks {
		if err := tool.snapshot(ctx, "-c", name, d); err != nil {
			return nil, errors.Join(err, tool.remove(ctx, disks[:i], name))
		}
	}
	return nil, nil
}

func (tool closedImages) remove(ctx context.Context, disks []disk, name string) (err error) {
	for _, d := range disks {
		err = errors.Join(err, tool.snapshot(ctx, "-d", name, d))
	}
	return err
}

// restore reverts the disks to the named snapshot. It is safe to repeat after a failure.
func (tool closedImages) restore(ctx context.Context, disks []disk, name string) error {
	for _, d := range disks {
		if err := tool.snapshot(ctx, "-a", name, d); err != nil {
			return err
		}
	}
	return nil
}

func (tool closedImages) snapshot(ctx context.Context, flag, name string, d disk) error {
	_, err := tool.run(ctx, "snapshot", "--image-opts", flag, name,
		"driver=qcow2,file.filename="+strings.ReplaceAll(d.Path, ",", ",,"))
	return err
}

func (tool closedImages) run(ctx context.Context, words ...string) ([]byte, error) {
	var errs strings.Builder
	c := exec.CommandContext(ctx, string(tool), words...)
	c.Stderr = &errs
	out, err := background.Output(c)
	if err != nil {
		return nil, fmt.Errorf("qemu-img %s: %w: %.300s", words[0], err, errs.String())
	}
	return out, nil
}

func refuse(code replicated.Code, format string, args ...any) error {
	return &api.Refusal{Code: string(code), Text: fmt.Sprintf(format, args...)}
}
