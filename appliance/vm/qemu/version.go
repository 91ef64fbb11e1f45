package qemu

import (
	"context"
	"fmt"
	"path/filepath"
	"sync"

	"bumpless/appliance/vm"
	"bumpless/migrate/qmp"
)

// cachedVersion caches the QEMU version of one process. The version never changes, so a busy monitor need not be
// queried again.
type cachedVersion struct {
	epoch   uint64
	pid     int
	version string
}

func (k cachedVersion) is(c vm.Instance) bool { return k.pid == c.PID && k.epoch == c.Epoch }

// newest returns each guest's instance with the highest epoch on this host.
func (r *Runner) newest() (map[string]vm.Instance, error) {
	instances, err := r.Find()
	newest := map[string]vm.Instance{}
	for _, c := range instances {
		if c.Epoch >= newest[c.Guest].Epoch {
			newest[c.Guest] = c
		}
	}
	return newest, err
}

// runningVersions returns the QEMU version of each instance, keyed by guest. The version is "" if it is unknown.
func (r *Runner) runningVersions(ctx context.Context, newest map[string]vm.Instance) map[string]string {
	var wait sync.WaitGroup
	for _, c := range newest {
		wait.Add(1)
		go func() { defer wait.Done(); r.learnVersion(ctx, c) }()
	}
	wait.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	versions := map[string]string{}
	for guest, c := range newest {
		versions[guest] = ""
		if k := r.versions[guest]; k.is(c) {
			versions[guest] = k.version
		}
	}
	return versions
}

// learnVersion queries and caches the QEMU version of an instance, unless it is already cached.
func (r *Runner) learnVersion(ctx context.Context, c vm.Instance) {
	r.mu.Lock()
	known := r.versions[c.Guest].is(c)
	r.mu.Unlock()
	if known {
		return
	}
	v, err := r.version(ctx, c)
	if err != nil {
		return // the next call tries again
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.versions == nil {
		r.versions = map[string]cachedVersion{}
	}
	r.versions[c.Guest] = cachedVersion{c.Epoch, c.PID, v}
}

// version queries the instance's process for its QEMU version. The binary on disk may have been updated since.
func (r *Runner) version(ctx context.Context, c vm.Instance) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, monitorTimeout)
	defer cancel()
	q, err := qmp.Dial(ctx, filepath.Join(c.Dir, vm.DaemonSocket))
	if err != nil {
		return "", err
	}
	defer q.Close()
	var answer struct {
		QEMU struct{ Major, Minor, Micro int } `json:"qemu"`
	}
	if err := q.Execute(ctx, "query-version", nil, &answer); err != nil {
		return "", err
	}
	return fmt.Sprintf("%d.%d.%d", answer.QEMU.Major, answer.QEMU.Minor, answer.QEMU.Micro), nil
}
