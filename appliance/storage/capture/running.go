// Package capture reads a guest's disks as they were at one instant.
//
// For a running guest, one QMP command puts a copy-before-write filter into the block graph of every disk:
//
//	device -> [mirror] -> d0 -> backup-filter-0 -> d0-data
//	                              ^        \
//	     NBD export -> backup-capture-0     backup-scratch-0
//
// Before the guest overwrites a block for the first time, the filter copies it to a local scratch file. If that fails
// or takes more than a second, QEMU gives up the capture and lets the write pass. So the reader's speed does not affect
// the guest, and no fault of a backup fails a write. The filter is no block job, so mirrors can start and end above it.
package capture

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"bumpless/appliance/host/clock"
	"bumpless/appliance/host/diskspace"
	"bumpless/appliance/vm"
	"bumpless/migrate/qemu"
	"bumpless/migrate/qmp"
)

// copyTimeoutS is the longest time for which the filter delays a guest's write, in seconds.
const copyTimeoutS = 1

// reserveBytes is the free space that a scratch file leaves to its file system's other users. On a small file
// system it is 5 %.
const reserveBytes = 256 << 20

// Instance is a running QEMU.
type Instance struct {
	Monitor string // path of its QMP socket, which must be in the instance's directory
	Disks   []vm.Disk
}

// flag returns the path of a file that exists for as long as QEMU may have a part of a capture.
func (c Instance) flag() string { return filepath.Join(filepath.Dir(c.Monitor), "capture") }

// inUse has the Monitor of each Instance whose capture this process is creating, reading or removing.
var inUse sync.Map

// ErrBusy is the error of Open if the instance has an open Capture.
var ErrBusy = errors.New("another backup is reading the guest's disks: try again later")

// removeTimeout limits the removal of a capture by Close.
const removeTimeout = 20 * time.Second

func node(part string, i int) string { return fmt.Sprintf("backup-%s-%d", part, i) }

// Capture is the content of an instance's writable disks at one instant.
type Capture struct {
	// Disks holds the disks by their index in the guest's definition.
	Disks map[int]*Disk

	scratch []*os.File
	of      Instance
	closed  sync.Once
}

// Open creates a Capture, which the caller must close. A disk's scratch file has no name, and is on the file system of
// its image, or of scratchDir if the disk is no file.
func (c Instance) Open(ctx context.Context, scratchDir string) (_ *Capture, err error) {
	if _, busy := inUse.LoadOrStore(c.Monitor, true); busy {
		return nil, ErrBusy
	}
	v := &Capture{Disks: map[int]*Disk{}, of: c}
	defer func() {
		if err != nil {
			v.Close()
		}
	}()
	if err := c.remove(ctx); err != nil {
		return nil, err
	}
	if err := os.WriteFile(c.flag(), nil, 0o600); err != nil {
		return nil, err
	}
	q, err := qmp.Dial(ctx, c.Monitor)
	if err != nil {
		return nil, err
	}
	defer q.Close()
	sizes, err := nodeSizes(ctx, q)
	if err != nil {
		return nil, err
	}
	var tops []map[string]any
	for i, d := range c.Disks {
		if d.ReadOnly {
			continue
		}
		if err := v.addFilter(ctx, q, i, d, sizes[vm.Node(i)], scratchDir); err != nil {
			return nil, fmt.Errorf("disk %s: %w", d.Path, err)
		}
		tops = append(tops, d.TopNode(i, node("filter", i)))
	}
	socket, err := qemu.StartNBDServer(ctx, q, filepath.Dir(c.Monitor))
	if err != nil {
		return nil, err
	}
	if err := q.Execute(ctx, "blockdev-reopen", map[string]any{"options": tops}, nil); err != nil {
		return nil, err
	}
	for i, d := range c.Disks {
		if !d.ReadOnly {
			if err := v.export(ctx, q, i, socket); err != nil {
				return nil, fmt.Errorf("disk %s: %w", d.Path, err)
			}
		}
	}
	return v, nil
}

// addFilter creates a disk's scratch file and filter. The guest's requests do not pass through the filter yet.
func (v *Capture) addFilter(ctx context.Context, q *qmp.Client, i int, d vm.Disk, size int64, dir string) error {
	if info, err := os.Stat(d.Path); err == nil && info.Mode().IsRegular() {
		dir = filepath.Dir(d.Path)
	}
	scratch, err := os.CreateTemp(dir, ".backup-scratch")
	if err != nil {
		return err
	}
	v.scratch = append(v.scratch, scratch)
	if err := errors.Join(os.Remove(scratch.Name()), scratch.Truncate(size), v.CheckSpace()); err != nil {
		return err
	}
	set, err := q.AddFD(ctx, int(scratch.Fd()))
	if err != nil {
		return err
	}
	err = q.Execute(ctx, "blockdev-add", map[string]any{
		"driver":    "file",
		"node-name": node("scratch", i),
		"filename":  fmt.Sprintf("/dev/fdset/%d", set),
		"locking":   "off",
		"cache":     map[string]bool{"no-flush": true},
	}, nil)
	if err := errors.Join(err, q.Execute(ctx, "remove-fd", map[string]int{"fdset-id": set}, nil)); err != nil {
		return err
	}
	return q.Execute(ctx, "blockdev-add", map[string]any{
		"driver":       "copy-before-write",
		"node-name":    node("filter", i),
		"file":         vm.DataNode(i),
		"target":       node("scratch", i),
		"discard":      "unmap",
		"on-cbw-error": "break-snapshot",
		"cbw-timeout":  copyTimeoutS,
	}, nil)
}

func (v *Capture) export(ctx context.Context, q *qmp.Client, i int, socket string) error {
	name := node("capture", i)
	access := map[string]any{"driver": "snapshot-access", "node-name": name, "file": node("filter", i)}
	if err := q.Execute(ctx, "blockdev-add", access, nil); err != nil {
		return err
	}
	export := map[string]any{"type": "nbd", "id": name, "node-name": name}
	if err := q.Execute(ctx, "block-export-add", export, nil); err != nil {
		return err
	}
	disk, err := dial(ctx, socket, name)
	if err == nil {
		v.Disks[i] = disk
	}
	return err
}

// CheckSpace returns an error if the file system of a scratch file is nearly full. The capture must then be removed.
func (v *Capture) CheckSpace() error {
	for _, f := range v.scratch {
		free, size, err := diskspace.Of(filepath.Dir(f.Name()))
		if err != nil {
			return err
		}
		if free < min(reserveBytes, size/20) {
			return fmt.Errorf("only %d MiB are free in %s, where the blocks that the guest overwrites are kept: "+
				"free some space", free>>20, filepath.Dir(f.Name()))
		}
	}
	return nil
}

// Close ends pending reads, and removes the capture from QEMU. If that fails, a later Remove or Open does it.
func (v *Capture) Close() {
	v.closed.Do(func() {
		defer inUse.Delete(v.of.Monitor)
		for _, d := range v.Disks {
			d.Close()
		}
		for _, f := range v.scratch {
			f.Close()
		}
		ctx, cancel := context.WithTimeout(context.Background(), removeTimeout)
		defer cancel()
		_ = v.of.remove(ctx) // the flag stays
	})
}

// Remove removes what a failed Close or an earlier process has left of a capture. It leaves an open Capture alone, and
// contacts QEMU only if there is something to remove.
func (c Instance) Remove(ctx context.Context) error {
	if _, err := os.Lstat(c.flag()); err != nil {
		return nil
	}
	if _, busy := inUse.LoadOrStore(c.Monitor, true); busy {
		return nil
	}
	defer inUse.Delete(c.Monitor)
	return c.remove(ctx)
}

// removeExports deletes the capture's NBD exports, and waits until QEMU has finished that.
func removeExports(ctx context.Context, q *qmp.Client) error {
	for ; ; clock.Pause(ctx, 2*time.Millisecond) {
		var exports []struct {
			ID     string `json:"id"`
			Ending bool   `json:"shutting-down"`
		}
		if err := cmp.Or(ctx.Err(), q.Execute(ctx, "query-block-exports", nil, &exports)); err != nil {
			return err
		}
		left := false
		for _, e := range exports {
			ours := strings.HasPrefix(e.ID, "backup-capture-")
			if left = left || ours; ours && !e.Ending {
				export := map[string]string{"id": e.ID, "mode": "hard"}
				if err := q.Execute(ctx, "block-export-del", export, nil); err != nil {
					return err
				}
			}
		}
		if !left {
			return nil
		}
	}
}

func (c Instance) remove(ctx context.Context) error {
	if _, err := os.Lstat(c.flag()); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	q, err := qmp.Dial(ctx, c.Monitor)
	if err != nil {
		return err
	}
	defer q.Close()
	if err := removeExports(ctx, q); err != nil {
		return err
	}
	nodes, err := nodeSizes(ctx, q)
	if err != nil {
		return err
	}
	remove := func(name string) error {
		if _, exists := nodes[name]; !exists {
			return nil
		}
		return q.Execute(ctx, "blockdev-del", map[string]string{"node-name": name}, nil)
	}
	for i, d := range c.Disks {
		// The capture goes first, because a filter that has a reader lets no write bypass it.
		err := remove(node("capture", i))
		if _, filtered := nodes[node("filter", i)]; filtered && err == nil {
			top := []map[string]any{d.TopNode(i, vm.DataNode(i))}
			err = q.Execute(ctx, "blockdev-reopen", map[string]any{"options": top}, nil)
		}
		if err := errors.Join(err, remove(node("filter", i)), remove(node("scratch", i))); err != nil {
			return err
		}
	}
	return os.Remove(c.flag())
}

// nodeSizes returns the size of each block node in bytes.
func nodeSizes(ctx context.Context, q *qmp.Client) (map[string]int64, error) {
	var nodes []struct {
		Name  string `json:"node-name"`
		Image struct {
			Bytes int64 `json:"virtual-size"`
		} `json:"image"`
	}
	err := q.Execute(ctx, "query-named-block-nodes", map[string]bool{"flat": true}, &nodes)
	sizes := map[string]int64{}
	for _, n := range nodes {
		sizes[n.Name] = n.Image.Bytes
	}
	return sizes, err
}
