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
	// mirrorBytes in flight: `stop` waits for them. 1 MiB is 40 ms at 200 Mbit/s,
	// QEMU's own 16 MiB would be 0.7 s.
	mirrorBytes = 1 << 20
	// mirrorGrain is what one written byte costs on the link.
	mirrorGrain = 16 << 10
	// finishPoll is how often mirrors are looked at while the guest is stopped, removePoll
	// while they are removed: one look takes 0.1 ms.
	finishPoll = 300 * time.Microsecond
	removePoll = 20 * time.Millisecond
)

// Names that a move gives to what it makes in QEMU for a block node.
func mirrorJob(node string) string    { return "mirror-" + node }
func mirrorTarget(node string) string { return "target-" + node }

// DiskSocket is beside the monitor's.
func (s *Source) DiskSocket() string { return nbdSocket(s.socket) }

func nbdSocket(monitor string) string { return filepath.Join(filepath.Dir(monitor), "nbd.sock") }

// seenBy is the path by which a guest's QEMU reaches a socket in the folder of its monitor. Its user
// may enter no folder above that one; but QEMU was started with it open.
func seenBy(pid int, socket string) string {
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
	return socket // a QEMU of an earlier release, which is root
}

// AttachTarget makes a block node of the destination's image.
func (s *Source) AttachTarget(ctx context.Context, node string) error {
	target := map[string]any{"driver": "nbd", "node-name": mirrorTarget(node), "export": node,
		"server": map[string]string{"type": "unix", "path": seenBy(s.monitor.PeerPID(), s.DiskSocket())}, "cache": map[string]bool{"direct": true}, "discard": "unmap"}
	if err := s.monitor.Execute(ctx, "blockdev-add", target, nil); err != nil {
		return err
	}
	return s.sameSize(ctx, node)
}

// sameSize refuses a target of another size: QEMU takes a larger one, and the
// guest's disk would have grown by a move.
func (s *Source) sameSize(ctx context.Context, node string) error {
	nodes, err := s.blockNodes(ctx)
	if err != nil {
		return err
	}
	here, there := nodes[node], nodes[mirrorTarget(node)]
	if here != there {
		return fmt.Errorf("disk %s has %d bytes, the destination's image %d: correct size_mib in the site file", node, here, there)
	}
	return nil
}

// blockNodes are the sizes of QEMU's block nodes by name.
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

// StartMirror begins a job, which stays when it has ended, so that nobody can miss how.
func (s *Source) StartMirror(ctx context.Context, node string) error {
	mirror := map[string]any{"job-id": mirrorJob(node), "device": node, "target": mirrorTarget(node), "sync": "full", "copy-mode": "background",
		"buf-size": mirrorBytes, "granularity": mirrorGrain, "on-source-error": "report", "on-target-error": "report", "auto-dismiss": false}
	return s.monitor.Execute(ctx, "blockdev-mirror", mirror, nil)
}

// job is what QEMU says of one.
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

// InStep tells whether every mirror is, and how many bytes are left to send; one that has
// ended is an error.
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

// FinishMirrors ends those of a stopped guest and lets QEMU, which waits for that, go on.
func (s *Source) FinishMirrors(ctx context.Context, nodes []string) error {
	for _, node := range nodes {
		// Of a mirror that is in step this is the regular end: it sends what is
		// left, flushes the target and leaves the source's disk in use.
		if err := s.monitor.Execute(ctx, "block-job-cancel", map[string]any{"device": mirrorJob(node)}, nil); err != nil {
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

// endMirror waits for the end of one mirror, which must be a good one.
func (s *Source) endMirror(ctx context.Context, node string) error {
	err := timeout.Poll(ctx, finishPoll, "the mirror of disk "+node+" was being ended", func() (bool, error) {
		jobs, err := s.jobs(ctx)
		if err != nil {
			return false, err
		}
		j, there := jobs[mirrorJob(node)]
		if !there || j.Error != "" {
			return false, fmt.Errorf("the mirror of disk %s did not end well: %s", node, j.Error)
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

// RemoveMirrors and their targets, whichever move made them.
func (s *Source) RemoveMirrors(ctx context.Context) error {
	err := s.removeMirrors(ctx)
	var refused *qmp.Error
	if err == nil || errors.As(err, &refused) || ctx.Err() != nil {
		return err
	}
	// The connection may have been closed by a command that was not answered.
	if s.redial(ctx) != nil {
		return err
	}
	return s.removeMirrors(ctx)
}

func (s *Source) removeMirrors(ctx context.Context) error {
	return s.remove(ctx, mirrorJob(""), mirrorTarget(""))
}

// remove the jobs, and then their targets, whose names begin so.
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
			if err != nil && !errors.As(err, &refused) { // it may have changed since; the next look tells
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
