package qemu

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"bumpless/migrate/qmp"
	"bumpless/migrate/timeout"
)

const (
	// mirrorBytes limits the data that a disk mirror has in flight, because QEMU's `stop` command waits until they have
	// arrived. At 200 Mbit/s, 1 MiB takes 40 ms, while QEMU's default of 16 MiB would take 0.7 s.
	mirrorBytes = 1 << 20
	// mirrorGrain is the mirror's granularity in bytes. Writing a single byte causes this much to be sent.
	mirrorGrain = 16 << 10
	// finishPoll is the interval for polling the mirrors while the guest is stopped. removePoll is the interval while
	// they are being removed. One query takes 0.1 ms.
	finishPoll = 300 * time.Microsecond
	removePoll = 20 * time.Millisecond
)

// mirrorJob and mirrorTarget return the names of the QEMU job and target node that a move creates for a block node.
func mirrorJob(node string) string    { return "mirror-" + node }
func mirrorTarget(node string) string { return "target-" + node }

// DiskSocket returns the path of the NBD socket, which is in the same directory as the monitor socket.
func (s *Source) DiskSocket() string { return nbdSocket(s.socket) }

func nbdSocket(monitor string) string { return filepath.Join(filepath.Dir(monitor), "nbd.sock") }

// pathForQEMU returns a path by which the guest's QEMU can reach a socket in its monitor's directory. QEMU's user may
// not traverse the parent directories, so the path goes through the directory descriptor that QEMU was started with.
func pathForQEMU(pid int, socket string) string {
	folder, err := os.Stat(filepath.Dir(socket))
	if err != nil {
		return socket
	}
	files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid)) // the pattern is well formed
	for _, f := range files {
		if has, err := os.Stat(f); err == nil && os.SameFile(has, folder) {
			return filepath.Join("/proc/self/fd", filepath.Base(f), filepath.Base(socket))
		}
	}
	return socket // a QEMU started by an earlier release runs as root and can use the plain path
}

// AttachTarget creates a block node for the destination's image and checks its size.
func (s *Source) AttachTarget(ctx context.Context, node string) error {
	target := map[string]any{
		"driver":    "nbd",
		"node-name": mirrorTarget(node),
		"export":    node,
		"server":    map[string]string{"type": "unix", "path": pathForQEMU(s.monitor.PeerPID(), s.DiskSocket())},
		"cache":     map[string]bool{"direct": true},
		"discard":   "unmap",
	}
	if err := s.monitor.Execute(ctx, "blockdev-add", target, nil); err != nil {
		return err
	}
	return s.sameSize(ctx, node)
}

// sameSize returns an error if the destination's disk image differs in size from the source's. QEMU accepts a larger
// image, so a move could otherwise enlarge the disk.
func (s *Source) sameSize(ctx context.Context, node string) error {
	nodes, err := s.blockNodes(ctx)
	if err != nil {
		return err
	}
	here, there := nodes[node], nodes[mirrorTarget(node)]
	if here != there {
		return fmt.Errorf("disk %s has %d bytes, the destination's image %d: correct size_mib in the guest's definition",
			node, here, there)
	}
	return nil
}

// blockNodes returns the sizes of QEMU's block nodes in bytes, keyed by name.
func (s *Source) blockNodes(ctx context.Context) (map[string]int64, error) {
	var list []struct {
		Name  string `json:"node-name"`
		Image struct {
			Size int64 `json:"virtual-size"`
		} `json:"image"`
	}
	if err := s.monitor.Execute(ctx, "query-named-block-nodes", map[string]bool{"flat": true}, &list); err != nil {
		return nil, err
	}
	sizes := map[string]int64{}
	for _, n := range list {
		sizes[n.Name] = n.Image.Size
	}
	return sizes, nil
}

// StartMirror starts a QEMU job that copies a disk to the destination. QEMU keeps the job after it has ended, so that
// its result can always be read.
func (s *Source) StartMirror(ctx context.Context, node string) error {
	mirror := map[string]any{
		"job-id":          mirrorJob(node),
		"device":          node,
		"target":          mirrorTarget(node),
		"sync":            "full",
		"copy-mode":       "background",
		"buf-size":        mirrorBytes,
		"granularity":     mirrorGrain,
		"on-source-error": "report",
		"on-target-error": "report",
		"auto-dismiss":    false,
	}
	return s.monitor.Execute(ctx, "blockdev-mirror", mirror, nil)
}

// job is an entry in the reply to query-jobs.
type job struct {
	ID     string `json:"id"`
	Status string `json:"status"`
	Error  string `json:"error"`
	Done   int64  `json:"current-progress"` // bytes
	Total  int64  `json:"total-progress"`
}

func (s *Source) jobs(ctx context.Context) (map[string]job, error) {
	var list []job
	if err := s.monitor.Execute(ctx, "query-jobs", nil, &list); err != nil {
		return nil, err
	}
	jobs := map[string]job{}
	for _, j := range list {
		jobs[j.ID] = j
	}
	return jobs, nil
}

// InStep reports whether all mirrors are in sync, and how many bytes are left to send. It returns an error if a mirror
// has ended.
func (s *Source) InStep(ctx context.Context, nodes []string) (all bool, left int64, err error) {
	jobs, err := s.jobs(ctx)
	if err != nil {
		return false, 0, err
	}
	all = true
	for _, node := range nodes {
		j := jobs[mirrorJob(node)]
		left += j.Total - j.Done
		switch j.Status {
		case "ready":
		case "created", "running", "paused", "standby":
			all = false
		default:
			return false, left, fmt.Errorf("the mirror of disk %s has ended (%s): %s", node, j.Status, j.Error)
		}
	}
	return all, left, nil
}

// FinishMirrors completes the disk mirrors after the guest has been stopped. It then lets QEMU's migration, which has
// paused for this step, send the device state.
func (s *Source) FinishMirrors(ctx context.Context, nodes []string) error {
	for _, node := range nodes {
		// For a mirror that is in sync, cancelling is the normal way to finish. QEMU sends the remaining data, flushes
		// the target and keeps using the source's disk.
		if err := s.monitor.Execute(ctx, "block-job-cancel", map[string]any{"device": mirrorJob(node)},
			nil); err != nil {
			return err
		}
	}
	for _, node := range nodes {
		if err := s.endMirror(ctx, node); err != nil {
			return err
		}
	}
	err := timeout.Poll(ctx, finishPoll, "QEMU was on its way to the switchover", func() (bool, error) {
		status, err := statusOf(ctx, s.monitor, "query-migrate")
		if err == nil && (status == "failed" || status == "cancelled") {
			err = errors.New("QEMU's migration has " + status)
		}
		return status == "pre-switchover", err
	})
	if err != nil {
		return err
	}
	return s.monitor.Execute(ctx, "migrate-continue", map[string]string{"state": "pre-switchover"}, nil)
}

// endMirror waits for one mirror to end and removes it. It returns an error if the mirror failed.
func (s *Source) endMirror(ctx context.Context, node string) error {
	err := timeout.Poll(ctx, finishPoll, "the mirror of disk "+node+" was being ended", func() (bool, error) {
		jobs, err := s.jobs(ctx)
		if err != nil {
			return false, err
		}
		j, there := jobs[mirrorJob(node)]
		if !there || j.Error != "" {
			return false, fmt.Errorf("the mirror of disk %s did not complete: %s", node, j.Error)
		}
		return j.Status == "concluded", nil
	})
	if err != nil {
		return err
	}
	if err := s.monitor.Execute(ctx, "job-dismiss", map[string]string{"id": mirrorJob(node)}, nil); err != nil {
		return err
	}
	return s.monitor.Execute(ctx, "blockdev-del", map[string]string{"node-name": mirrorTarget(node)}, nil)
}

// RemoveMirrors removes the mirror jobs and target nodes of this move and of earlier moves.
func (s *Source) RemoveMirrors(ctx context.Context) error {
	err := s.removeMirrors(ctx)
	var refused *qmp.Error
	if err == nil || errors.As(err, &refused) || ctx.Err() != nil {
		return err
	}
	// A command that timed out may have closed the monitor connection, so reconnect and retry.
	if s.redial(ctx) != nil {
		return err
	}
	return s.removeMirrors(ctx)
}

func (s *Source) removeMirrors(ctx context.Context) error {
	return s.remove(ctx, mirrorJob(""), mirrorTarget(""))
}

// remove deletes the jobs whose names start with job, and then the block nodes whose names start with target.
func (s *Source) remove(ctx context.Context, job, target string) error {
	err := timeout.Poll(ctx, removePoll, "old mirrors were being removed", func() (bool, error) {
		jobs, err := s.jobs(ctx)
		if err != nil {
			return false, err
		}
		left := false
		for id, j := range jobs {
			if !strings.HasPrefix(id, job) {
				continue
			}
			left = true
			if j.Status == "concluded" {
				err = s.monitor.Execute(ctx, "job-dismiss", map[string]string{"id": id}, nil)
			} else {
				err = s.monitor.Execute(ctx, "block-job-cancel", map[string]any{"device": id, "force": true}, nil)
			}
			var refused *qmp.Error
			// QEMU rejects the command if the job's status has changed. The next poll handles that.
			if err != nil && !errors.As(err, &refused) {
				return false, err
			}
		}
		return !left, nil
	})
	if err != nil {
		return err
	}
	nodes, err := s.blockNodes(ctx)
	if err != nil {
		return err
	}
	for name := range nodes {
		if strings.HasPrefix(name, target) {
			if err := s.monitor.Execute(ctx, "blockdev-del", map[string]string{"node-name": name}, nil); err != nil {
				return err
			}
		}
	}
	return nil
}
