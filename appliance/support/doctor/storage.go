package doctor

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// volume is the file system that holds a directory, or will hold it.
type volume struct {
	dir      string // the configured path
	exists   bool
	kind     int64 // statfs(2), f_type
	readOnly bool
	freeMiB  int64
	syncs    []time.Duration // durations of small writes with fsync, sorted
	failed   error           // error from a test write
}

// volatileFileSystems maps the magic numbers of file systems that may lose their data at a reboot to their names.
var volatileFileSystems = map[int64]string{
	unix.TMPFS_MAGIC:           "tmpfs",
	unix.RAMFS_MAGIC:           "ramfs",
	unix.OVERLAYFS_SUPER_MAGIC: "overlay",
	unix.SQUASHFS_MAGIC:        "squashfs",
}

const (
	syncTries = 10
	// slowSync is a tenth of the default election_ms. Raft syncs each log entry to the disk.
	slowSync = 50 * time.Millisecond
	// minFreeMiB is the minimum free space for the Raft log and its snapshots, which can have a few MiB each.
	minFreeMiB = 256
)

func (m *machine) checkStorage(context.Context) []Finding {
	state, err := statVolume(m.site.StateDir)
	if err != nil {
		return []Finding{notChecked("state_dir "+m.site.StateDir, err, "run it as root")}
	}
	state.measureSyncs()
	run, err := statVolume(m.site.RunDir)
	if err != nil {
		return append(evaluateState(state), notChecked("run_dir "+m.site.RunDir, err, "run it as root"))
	}
	return append(evaluateState(state), evaluateRun(run)...)
}

// statVolume describes the file system of dir, or of its nearest existing parent.
func statVolume(dir string) (v volume, err error) {
	v.dir, v.exists = dir, true
	var fsys unix.Statfs_t
	for at := dir; ; at = filepath.Dir(at) {
		if err = unix.Statfs(at, &fsys); !errors.Is(err, fs.ErrNotExist) {
			break
		}
		v.exists = false
	}
	v.kind, v.readOnly, v.freeMiB = int64(fsys.Type), fsys.Flags&unix.ST_RDONLY != 0, int64(fsys.Bavail)*fsys.Bsize>>20
	return v, err
}

// measureSyncs measures the duration of small synced writes to an unnamed temporary file.
func (v *volume) measureSyncs() {
	if !v.exists || v.readOnly {
		return
	}
	fd, err := unix.Open(v.dir, unix.O_TMPFILE|unix.O_WRONLY|unix.O_CLOEXEC, 0o600)
	if err != nil {
		v.failed = err
		return
	}
	f := os.NewFile(uintptr(fd), v.dir)
	defer f.Close()
	for range syncTries {
		from := time.Now()
		if _, err = f.Write(make([]byte, 4096)); err == nil {
			err = f.Sync()
		}
		if err != nil {
			v.failed = err
			return
		}
		v.syncs = append(v.syncs, time.Since(from))
	}
	slices.Sort(v.syncs)
}

func evaluateState(v volume) (found []Finding) {
	name := "state_dir " + v.dir
	if kind := volatileFileSystems[v.kind]; kind != "" {
		found = append(found, Finding{
			Severity: Critical,
			Summary:  fmt.Sprintf("%s is on a file system that may lose its data at a reboot (%s)", name, kind),
			Impact:   "a host that has lost its Raft log does not know where guests run",
			Remedy:   "mount a disk there, or change state_dir in the configuration",
		})
	}
	const lost = "a host that cannot write its Raft log cannot be the leader, and accepts no new guest"
	switch {
	case v.readOnly:
		found = append(found, Finding{
			Severity: Critical,
			Summary:  name + " is read-only",
			Impact:   lost,
			Remedy: remedy(
				"check `dmesg` for disk errors, then remount it with `mount -o remount,rw`",
				readLog+", and look for disk errors; then "+rebootHost),
		})
	case v.failed != nil:
		found = append(found, Finding{
			Severity: Critical,
			Summary:  fmt.Sprintf("%s cannot be written: %v", name, v.failed),
			Impact:   lost,
			Remedy: remedy(
				"check `dmesg` for disk errors, and `df` for free space",
				readLog+", and look for disk errors; `bumpless host show` shows the free space"),
		})
	case v.freeMiB < minFreeMiB:
		found = append(found, Finding{
			Severity: Warning,
			Summary:  fmt.Sprintf("%s has %d MiB free", name, v.freeMiB),
			Impact:   lost,
			Remedy:   fmt.Sprintf("free at least %d MiB", minFreeMiB),
		})
	}
	if n := len(v.syncs); n > 0 && v.syncs[n/2] > slowSync {
		found = append(found, Finding{
			Severity: Warning,
			Summary:  fmt.Sprintf("a small synced write to %s takes %v", name, v.syncs[n/2].Round(time.Millisecond)),
			Impact:   "every cluster decision waits for such a write on a quorum of hosts",
			Remedy: "use a disk with power-loss protection, or a disk that nothing else loads" +
				remedy(": `iostat -x 1`", ""),
		})
	}
	switch {
	case len(found) > 0:
		return found
	case !v.exists:
		return []Finding{fine("%s will be created at the first start; %d MiB are free", name, v.freeMiB)}
	}
	return []Finding{fine("%s has %d MiB free; a small write takes %v", name, v.freeMiB,
		v.syncs[len(v.syncs)/2].Round(10*time.Microsecond))}
}

func evaluateRun(v volume) []Finding {
	if v.kind != unix.TMPFS_MAGIC {
		return []Finding{{
			Severity: Critical,
			Summary:  fmt.Sprintf("run_dir %s is not on a tmpfs", v.dir),
			Impact:   "the state files of guests and moves survive a reboot, and are mistaken for current state",
			Remedy: remedy(
				"set run_dir to a folder on a tmpfs: `findmnt -t tmpfs` lists them; "+
					"with systemd, /run is a tmpfs",
				"remove run_dir from the configuration"),
		}}
	}
	return []Finding{fine("run_dir %s is on a tmpfs", v.dir)}
}
