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

// removePoll is the interval for polling the mirrors while they are being removed.
const removePoll = 20 * time.Millisecond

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
	return socket // a QEMU without that descriptor needs access to the plain path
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
