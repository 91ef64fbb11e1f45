package qemu

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"bumpless/migrate/nbd"
	"bumpless/migrate/qmp"
	"bumpless/migrate/timeout"
)

// Replicator controls the mirror jobs that send a guest's writes to the replicas of its disks.
//
// A job copies nothing by itself, and a guest's write completes only when the job's NBD server has answered it. If the
// server returns an error, the write succeeds nevertheless. The job then records the block in its dirty bitmap, and
// stops until Resume sends the recorded blocks. While no server is connected, the guest's writes wait.
type Replicator struct {
	source   Source
	incoming bool // Activate has been called
}

// NewReplicator connects to the guest's QEMU. No other client may use the monitor socket until Close.
func NewReplicator(ctx context.Context, socket string) (*Replicator, error) {
	monitor, err := qmp.Dial(ctx, socket)
	if err != nil {
		return nil, err
	}
	return &Replicator{source: Source{socket: socket, monitor: monitor}}, nil
}

// Close closes the monitor connection. The mirrors keep running.
func (r *Replicator) Close() { _ = r.source.monitor.Close() } // no data can be lost

func replicaJob(node string) string    { return "replica-job-" + node }
func replicaTarget(node string) string { return "replica-" + node }

const (
	// reconnectS is how long QEMU delays the guest's writes while it cannot reach the NBD server of a disk's replica,
	// in seconds. QEMU must never give up by itself, because it cannot know whether a write may bypass the replica.
	reconnectS = 1<<31 - 1
	// replicaGrain is the number of bytes that one bit of a job's dirty bitmap covers. A job needs 64 KiB of memory for
	// each GiB of its disk.
	replicaGrain = 4 << 10
	// replicaBytes limits the recorded blocks that a job has in flight, because a guest's write may wait for them.
	replicaBytes = 1 << 20
)

// Activate makes a QEMU that waits for a migration lock the images of the nodes, and read their metadata afresh. No
// other program may write to the images any more. It needs QEMU 10.0.
func (r *Replicator) Activate(ctx context.Context, nodes ...string) error {
	r.incoming = true
	for _, node := range nodes {
		active := map[string]any{"node-name": node, "active": true}
		if err := r.source.monitor.Execute(ctx, "blockdev-set-active", active, nil); err != nil {
			return err
		}
	}
	return nil
}

// Start starts the job of a disk, which writes to the NBD server at socket. The node must be active.
func (r *Replicator) Start(ctx context.Context, node, socket string) error {
	target := map[string]any{
		"driver":          "nbd",
		"node-name":       replicaTarget(node),
		"export":          node,
		"reconnect-delay": reconnectS,
		"server":          map[string]string{"type": "unix", "path": pathForQEMU(r.source.monitor.PeerPID(), socket)},
		"cache":           map[string]bool{"direct": true},
		"discard":         "unmap",
	}
	if err := r.source.monitor.Execute(ctx, "blockdev-add", target, nil); err != nil {
		return err
	}
	if r.incoming { // a QEMU that waits for a migration creates every node inactive
		if err := r.Activate(ctx, replicaTarget(node)); err != nil {
			return err
		}
	}
	mirror := map[string]any{
		"job-id":          replicaJob(node),
		"device":          node,
		"target":          replicaTarget(node),
		"sync":            "none",
		"copy-mode":       "write-blocking",
		"buf-size":        replicaBytes,
		"granularity":     replicaGrain,
		"on-source-error": "stop",
		"on-target-error": "stop",
		"auto-dismiss":    false,
	}
	return r.source.monitor.Execute(ctx, "blockdev-mirror", mirror, nil)
}

// blockJob is an entry in the reply to query-block-jobs.
type blockJob struct {
	ID     string `json:"device"`
	Status string `json:"status"`
	IO     string `json:"io-status"`
	Synced bool   `json:"actively-synced"`
	Done   int64  `json:"offset"` // bytes
	Total  int64  `json:"len"`
}

// blockJobs returns the jobs that Start has started.
func (r *Replicator) blockJobs(ctx context.Context) (list []blockJob, err error) {
	err = r.source.monitor.Execute(ctx, "query-block-jobs", nil, &list)
	return slices.DeleteFunc(list, func(j blockJob) bool { return !strings.HasPrefix(j.ID, replicaJob("")) }), err
}

// Jobs is the state of the jobs of several disks.
type Jobs struct {
	// Synced is true if the servers have accepted every write that has completed.
	Synced bool
	// Stopped lists the nodes whose job has stopped after an error of the server or of the disk.
	Stopped []string
	// Ended lists the nodes that have no job, or whose job has ended.
	Ended []string
	// Left is the number of recorded bytes that are still to be sent. It is out of date while a job is stopped.
	Left int64
}

// Jobs returns the state of the jobs of the given nodes.
func (r *Replicator) Jobs(ctx context.Context, nodes []string) (Jobs, error) {
	list, err := r.blockJobs(ctx)
	if err != nil {
		return Jobs{}, err
	}
	jobs := Jobs{Synced: true}
	for _, node := range nodes {
		i := slices.IndexFunc(list, func(j blockJob) bool { return j.ID == replicaJob(node) })
		switch {
		case i < 0 || !slices.Contains([]string{"created", "running", "paused", "ready", "standby"}, list[i].Status):
			jobs.Synced, jobs.Ended = false, append(jobs.Ended, node)
		case list[i].IO != "ok":
			jobs.Synced, jobs.Stopped = false, append(jobs.Stopped, node)
		default:
			jobs.Synced, jobs.Left = jobs.Synced && list[i].Synced, jobs.Left+max(0, list[i].Total-list[i].Done)
		}
	}
	return jobs, nil
}

// Resume lets the stopped job of a disk send the blocks that it has recorded.
func (r *Replicator) Resume(ctx context.Context, node string) error {
	return r.source.monitor.Execute(ctx, "block-job-resume", map[string]string{"device": replicaJob(node)}, nil)
}

// Sizes returns the size of each block node in bytes, by name.
func (r *Replicator) Sizes(ctx context.Context) (map[string]int64, error) {
	return r.source.blockNodes(ctx)
}

// blockStats is an entry in the reply to query-blockstats.
type blockStats struct {
	Node   string `json:"node-name"`
	Device string `json:"qdev"`
	Stats  struct {
		Highest int64 `json:"wr_highest_offset"`
		Reads   int64 `json:"failed_rd_operations"`
		Writes  int64 `json:"failed_wr_operations"`
		Flushes int64 `json:"failed_flush_operations"`
	} `json:"stats"`
}

// Unwritten reports whether nothing has been written to the nodes since QEMU was started.
func (r *Replicator) Unwritten(ctx context.Context, nodes []string) (bool, error) {
	var list []blockStats
	if err := r.source.monitor.Execute(ctx, "query-blockstats", map[string]bool{"query-nodes": true}, &list); err != nil {
		return false, err
	}
	for _, node := range nodes {
		if i := slices.IndexFunc(list, func(s blockStats) bool { return s.Node == node }); i < 0 ||
			list[i].Stats.Highest != 0 {
			return false, nil
		}
	}
	return true, nil
}

// Failures counts the guest's requests to one disk that have failed since QEMU was started.
type Failures struct{ Reads, Writes int64 }

// Failures returns the failed requests of each disk, by the id of its device. A flush counts as a write.
func (r *Replicator) Failures(ctx context.Context) (map[string]Failures, error) {
	var list []blockStats
	if err := r.source.monitor.Execute(ctx, "query-blockstats", nil, &list); err != nil {
		return nil, err
	}
	failures := map[string]Failures{}
	for _, s := range list {
		id, _, _ := strings.Cut(strings.TrimPrefix(s.Device, "/machine/peripheral/"), "/")
		failures[id] = Failures{Reads: s.Stats.Reads, Writes: s.Stats.Writes + s.Stats.Flushes}
	}
	return failures, nil
}

// Export exports the nodes for reading, each under its own name, and returns the socket of QEMU's NBD server. An export
// lasts as long as QEMU runs.
func (r *Replicator) Export(ctx context.Context, nodes []string) (socket string, err error) {
	if socket, err = StartNBDServer(ctx, r.source.monitor, filepath.Dir(r.source.socket)); err != nil {
		return "", err
	}
	type export struct {
		ID string `json:"id"`
	}
	var existing []export
	if err := r.source.monitor.Execute(ctx, "query-block-exports", nil, &existing); err != nil {
		return "", err
	}
	for _, node := range nodes {
		id := "read-" + node
		if slices.Contains(existing, export{id}) {
			continue
		}
		add := map[string]any{"type": "nbd", "id": id, "node-name": node, "name": node}
		if err := r.source.monitor.Execute(ctx, "block-export-add", add, nil); err != nil {
			return "", err
		}
	}
	return socket, nil
}

// StartNBDServer starts the NBD server of a guest's QEMU unless it is running, and returns the path of its socket in
// the instance's directory dir. QEMU has only one such server, so no user may stop it.
func StartNBDServer(ctx context.Context, monitor *qmp.Client, dir string) (socket string, err error) {
	socket = filepath.Join(dir, "read.sock")
	if _, err := os.Stat(socket); err == nil {
		return socket, nil
	}
	// QEMU's user may not create a socket in dir. The socket gets its name only when QEMU listens on it.
	l, err := nbd.Listen(socket + "~")
	if err != nil {
		return "", err
	}
	defer l.Close()
	f, err := l.File()
	if err != nil {
		return "", fmt.Errorf("give QEMU a socket for its disks: %w", err)
	}
	defer f.Close()
	const name = "nbd-server"
	if err := monitor.SendFD(ctx, name, int(f.Fd())); err != nil {
		return "", err
	}
	// A server without a named socket is left by a daemon that ended here. QEMU refuses the command if there is none.
	_ = monitor.Execute(ctx, "nbd-server-stop", nil, nil)
	server := map[string]any{"addr": map[string]any{"type": "fd", "data": map[string]string{"str": name}}}
	if err := monitor.Execute(ctx, "nbd-server-start", server, nil); err != nil {
		return "", err
	}
	return socket, os.Rename(socket+"~", socket)
}

// endPoll is the interval for polling the jobs while they end.
const endPoll = 5 * time.Millisecond

// End removes all jobs and their dirty bitmaps. The NBD servers must accept every write until End returns, because a
// job first sends the blocks that it has recorded.
//
// End never cancels a job by force. QEMU 10.0.2 would then free memory that the guest's writes in progress still use,
// and crash.
//
// No client may connect to an NBD export of the disks meanwhile. A job ends while QEMU holds back all requests to its
// disk, but QEMU 10.0.2 does that only for the clients that were connected before. The requests of a new client make it
// hang or abort.
func (r *Replicator) End(ctx context.Context) error {
	monitor := r.source.monitor
	err := timeout.Poll(ctx, endPoll, "the mirror jobs were ending", func() (bool, error) {
		list, err := r.blockJobs(ctx)
		for _, j := range list {
			// QEMU rejects a command if the job's status has changed. The next poll handles that.
			switch {
			case j.Status == "concluded":
				_ = monitor.Execute(ctx, "job-dismiss", map[string]string{"id": j.ID}, nil)
			case j.IO != "ok":
				_ = monitor.Execute(ctx, "block-job-resume", map[string]string{"device": j.ID}, nil)
			case j.Synced: // QEMU would cancel a job that is not ready by force
				_ = monitor.Execute(ctx, "block-job-cancel", map[string]string{"device": j.ID}, nil)
			}
		}
		return len(list) == 0, err
	})
	if err != nil {
		return err
	}
	nodes, err := r.Sizes(ctx)
	for name := range nodes {
		if err == nil && strings.HasPrefix(name, replicaTarget("")) {
			err = monitor.Execute(ctx, "blockdev-del", map[string]string{"node-name": name}, nil)
		}
	}
	return err
}
