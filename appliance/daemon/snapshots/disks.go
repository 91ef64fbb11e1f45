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
	"bumpless/appliance/vm"
	"bumpless/ha/replicated"
	"bumpless/migrate/qmp"
)

// disk that can have snapshots.
type disk struct {
	path string
	node string // in the guest's QEMU
}

// keeping are the guest's disks that are written to, if all of them can have snapshots.
func keeping(s vm.Spec, hypervisor string) (list []disk, err error) {
	if hypervisor == config.XenHypervisor {
		return nil, refuse("missing-prerequisite", "guest %s runs under Xen, and its disks are devices without snapshots: `bumpless stop %s`, and take one with the tools of their storage", s.Name, s.Name)
	}
	for i, d := range s.Disks {
		switch {
		case d.ReadOnly:
			continue
		case d.Local:
			return nil, refuse("missing-prerequisite", "disk %s of guest %s is local: a move takes its content along, and no snapshots. Make it `kind: shared`, or stop the guest and keep the disk as an image: `bumpless image add %s --name NAME`", d.Path, s.Name, d.Path)
		case d.Ceph != nil:
			return nil, refuse("missing-prerequisite", "disk %s of guest %s lies in Ceph, which has snapshots of its own: stop the guest, then `rbd snap create %s@NAME`; `rbd snap rollback` goes back to it, while the guest is stopped, too", d.Path, s.Name, d.Ceph)
		case d.Format != "qcow2":
			return nil, refuse("missing-prerequisite", "disk %s of guest %s is %s, which has no snapshots: stop the guest, `qemu-img convert -O qcow2` the disk, and say `format: qcow2` (`bumpless guest edit %s`)", d.Path, s.Name, d.Format, s.Name)
		}
		list = append(list, disk{d.Path, vm.Node(i)})
	}
	if len(list) == 0 {
		return nil, refuse("missing-prerequisite", "guest %s has no disk that it writes to", s.Name)
	}
	return list, nil
}

// entry of an image's table of snapshots, as QEMU and qemu-img print it.
type entry struct {
	Name    string `json:"name"`
	Seconds int64  `json:"date-sec"`
}

// images do what an order says with all of a guest's disks, or nothing.
type images interface {
	list(context.Context, []disk) ([][]entry, error)
	take(context.Context, []disk, string) error
	remove(context.Context, []disk, string) error
}

// merge the disks' tables into one.
func merge(disks []disk, tables [][]entry) []api.Snapshot {
	list := []api.Snapshot{}
	for i, table := range tables {
		for _, e := range table {
			if !slices.ContainsFunc(list, func(s api.Snapshot) bool { return s.Name == e.Name }) {
				s := api.Snapshot{Name: e.Name, AtMs: e.Seconds * 1000}
				for j, other := range tables {
					if j != i && !slices.ContainsFunc(other, func(o entry) bool { return o.Name == e.Name }) {
						s.Missing = append(s.Missing, disks[j].path)
					}
				}
				list = append(list, s)
			}
		}
	}
	slices.SortStableFunc(list, func(a, b api.Snapshot) int { return int(a.AtMs/1000 - b.AtMs/1000) })
	return list
}

// having are the disks that have the snapshot.
func having(disks []disk, tables [][]entry, name string) (list []disk) {
	for i, table := range tables {
		if slices.ContainsFunc(table, func(e entry) bool { return e.Name == name }) {
			list = append(list, disks[i])
		}
	}
	return list
}

// open images: the QEMU of a guest that runs, by its monitor.
type open struct{ *qmp.Client }

func (q open) list(ctx context.Context, disks []disk) ([][]entry, error) {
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
			if n.Name == d.node {
				tables[i] = n.Image.Snapshots
			}
		}
	}
	return tables, nil
}

// take one of all disks at the same moment: QEMU holds the guest's writes back meanwhile, and
// removes those that it has made when another one fails.
func (q open) take(ctx context.Context, disks []disk, name string) error {
	var actions []any
	for _, d := range disks {
		actions = append(actions, map[string]any{"type": "blockdev-snapshot-internal-sync", "data": map[string]string{"device": d.node, "name": name}})
	}
	return q.Execute(ctx, "transaction", map[string]any{"actions": actions}, nil)
}

func (q open) remove(ctx context.Context, disks []disk, name string) (err error) {
	for _, d := range disks {
		err = errors.Join(err, q.Execute(ctx, "blockdev-snapshot-delete-internal-sync", map[string]string{"device": d.node, "name": name}, nil))
	}
	return err
}

// closed images: those of a guest that does not run, by the qemu-img of this name.
type closed string

func (tool closed) list(ctx context.Context, disks []disk) ([][]entry, error) {
	tables := make([][]entry, len(disks))
	for i, d := range disks {
		out, err := tool.run(ctx, "info", "-f", "qcow2", "--output=json", d.path)
		if err != nil {
			return nil, err
		}
		var info struct {
			Snapshots []entry `json:"snapshots"`
		}
		if err := json.Unmarshal(out, &info); err != nil {
			return nil, fmt.Errorf("read the snapshots of %s: %w", d.path, err)
		}
		tables[i] = info.Snapshots
	}
	return tables, nil
}

func (tool closed) take(ctx context.Context, disks []disk, name string) error {
	for i, d := range disks {
		if err := tool.snapshot(ctx, "-c", name, d); err != nil {
			return errors.Join(err, tool.remove(ctx, disks[:i], name))
		}
	}
	return nil
}

func (tool closed) remove(ctx context.Context, disks []disk, name string) (err error) {
	for _, d := range disks {
		err = errors.Join(err, tool.snapshot(ctx, "-d", name, d))
	}
	return err
}

// restore gives the disks the content that they had. It can be repeated when it has failed.
func (tool closed) restore(ctx context.Context, disks []disk, name string) error {
	for _, d := range disks {
		if err := tool.snapshot(ctx, "-a", name, d); err != nil {
			return err
		}
	}
	return nil
}

func (tool closed) snapshot(ctx context.Context, flag, name string, d disk) error {
	_, err := tool.run(ctx, "snapshot", "--image-opts", flag, name, "driver=qcow2,file.filename="+strings.ReplaceAll(d.path, ",", ",,"))
	return err
}

func (tool closed) run(ctx context.Context, words ...string) ([]byte, error) {
	var errs strings.Builder
	c := exec.CommandContext(ctx, string(tool), words...)
	c.Stderr = &errs
	out, err := c.Output()
	if err != nil {
		return nil, fmt.Errorf("qemu-img %s: %w: %.300s", words[0], err, errs.String())
	}
	return out, nil
}

func refuse(code replicated.Code, format string, args ...any) error {
	return &api.Refusal{Code: string(code), Text: fmt.Sprintf(format, args...)}
}
