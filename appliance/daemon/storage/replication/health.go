package replication

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"bumpless/appliance/api"
	"bumpless/appliance/host/diskspace"
	"bumpless/ha/agent"
	"bumpless/ha/replicated"
	"bumpless/migrate/qemu"
)

// DiskErrors is the alarm.Source of the guests' requests that their disks have failed.
type DiskErrors struct {
	Keeper *Keeper
	seen   map[instanceDisk]qemu.Failures
}

type instanceDisk struct{ pid, disk int }

// Name implements alarm.Source.
func (*DiskErrors) Name() string { return "errors of the guests' disks" }

// Read implements alarm.Source. It returns an alarm for each disk with new errors.
func (d *DiskErrors) Read(ctx context.Context) (alarms []api.Alarm, _ error) {
	k, seen := d.Keeper, map[instanceDisk]qemu.Failures{}
	for _, c := range k.Instances() {
		spec, _ := k.Hypervisor.Spec(c.Guest) // an unknown guest has no disks
		var counts map[string]qemu.Failures
		if _, moving := k.State().Moves[c.Guest]; len(spec.Disks) > 0 && !moving && c.Status == agent.Running {
			// QEMU keeps counting, so a later reading makes up for a failed reading.
			_ = k.monitor(ctx, c.Guest, c.Epoch, func(ctx context.Context, r *qemu.Replicator) (err error) {
				counts, err = r.Failures(ctx)
				return err
			})
		}
		for i, disk := range spec.Disks {
			key := instanceDisk{c.PID, i}
			now, read := counts[fmt.Sprintf("disk%d", i)]
			if seen[key] = d.seen[key]; !read || now == d.seen[key] || disk.CD {
				continue
			}
			seen[key] = now
			text := fmt.Sprintf("%s and %s of disk %s have failed", api.Count(now.Reads, "read"),
				api.Count(now.Writes, "write"), disk.Path)
			if free, _, err := diskspace.Of(filepath.Dir(disk.Path)); err == nil && free < chunkBytes && now.Writes > 0 {
				text += ", because its file system is full"
			} else if disk.Local && !k.hasIOFault(c.Guest) {
				fault := &replicated.DiskFault{Path: disk.Path, Kind: replicated.ImageIOError}
				k.Propose(ctx, "disk-errors/"+c.Guest, replicated.Command{
					ReportDiskFault: &replicated.ReportDiskFault{Host: k.Self, Guest: c.Guest, Fault: fault},
				})
			}
			alarms = append(alarms, k.diskErrors(c.Guest, text))
		}
	}
	d.seen = seen
	return alarms, nil
}

// diskErrors returns the alarm for errors of a guest's disks on this host.
func (k *Keeper) diskErrors(guest, text string) api.Alarm {
	text = fmt.Sprintf("guest %s on host %s: %s", guest, k.Self, text)
	if r := k.State().Guests[guest].Replica; r.InSync {
		text += fmt.Sprintf("; `bumpless guest move %s %s` continues the guest on its replica", guest, r.Host)
	}
	return api.NewAlarm(api.AlarmDiskErrors, api.Subject{Host: k.Self, Guest: guest}, text)
}

// hasIOFault reports whether the cluster state shows I/O errors of the guest's images on this host.
func (k *Keeper) hasIOFault(guest string) bool {
	return slices.ContainsFunc(k.State().Guests[guest].Disks.Faults, func(f replicated.DiskFault) bool {
		return f.Host == k.Self && f.Kind == replicated.ImageIOError
	})
}

// DiskSpace is the alarm.Source of the file systems that have images of local disks.
type DiskSpace struct{ Keeper *Keeper }

// Name implements alarm.Source.
func (DiskSpace) Name() string { return "free space for the guests' disks" }

// Read implements alarm.Source.
func (d DiskSpace) Read(context.Context) (alarms []api.Alarm, _ error) {
	k := d.Keeper
	unreserved := map[string]int64{} // bytes, by folder
	for name := range k.State().Guests {
		spec, _ := k.Hypervisor.Spec(name) // an unknown guest has no disks
		for _, disk := range spec.Disks {
			var file unix.Stat_t
			if !disk.Local || unix.Stat(disk.Path, &file) != nil || file.Mode&unix.S_IFMT != unix.S_IFREG {
				continue
			}
			if unreserved[filepath.Dir(disk.Path)] += 0; k.mirror(name) != nil {
				unreserved[filepath.Dir(disk.Path)] += lacking(file)
			}
		}
	}
	for _, dir := range slices.Sorted(maps.Keys(unreserved)) {
		free, size, err := diskspace.Of(dir)
		if err != nil {
			return alarms, err
		}
		if text := shortage(free, size, unreserved[dir]); text != "" {
			alarms = append(alarms, api.NewAlarm(api.AlarmDiskFull, api.Subject{Host: k.Self, Component: dir},
				fmt.Sprintf("folder %s on host %s %s", dir, k.Self, text)))
		}
	}
	return alarms, nil
}

// shortage describes the lack of space on a file system, or returns "". All values are in bytes. unreserved is the
// space that the mirrored images can still need.
func shortage(free, size, unreserved int64) string {
	switch {
	case free < min(size/20, 4<<30):
		return fmt.Sprintf("is nearly full: %d of %d MiB are free", free>>20, size>>20)
	case free < unreserved:
		return fmt.Sprintf("has %d MiB of free space, but its replicated disks can need %d MiB more", free>>20,
			unreserved>>20)
	}
	return ""
}
