package qemu

import (
	"context"
	"fmt"
	"strings"

	"bumpless/migrate/qmp"
)

// Replicator mirrors a guest's disks to their replicas for as long as the guest runs. Its jobs and nodes are named
// differently from those of a move, so that they cannot be confused.
//
// The NBD server that receives the writes must never return an error (see package nbd). If the connection to it is
// lost, QEMU delays the guest's writes until a server answers on the same socket again.
type Replicator struct{ source Source }

// NewReplicator connects to the guest's QEMU. No other client may use the monitor socket until Close.
func NewReplicator(ctx context.Context, socket string) (*Replicator, error) {
	monitor, err := qmp.Dial(ctx, socket)
	if err != nil {
		return nil, err
	}
	return &Replicator{Source{socket: socket, monitor: monitor}}, nil
}

// Close closes the monitor connection. The mirrors keep running.
func (r *Replicator) Close() { _ = r.source.monitor.Close() } // no data can be lost

func replicaJob(node string) string    { return "replica-job-" + node }
func replicaTarget(node string) string { return "replica-" + node }

// reconnectS is how long QEMU delays the guest's writes while it cannot reach the NBD server of a disk's replica, in
// seconds. It is longer than the daemon can be down without the host being reset.
const reconnectS = 24 * 3600

// Begin starts copying a disk, and then the guest's writes, to the NBD export at socket. The guest's writes do not wait
// for the replica until Bind is called.
func (r *Replicator) Begin(ctx context.Context, node, socket string) error {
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
	sizes, err := r.source.blockNodes(ctx)
	if err != nil {
		return err
	}
	if here, there := sizes[node], sizes[replicaTarget(node)]; here != there {
		return fmt.Errorf("disk %s has %d bytes, its replica %d: correct size_mib in the guest's definition",
			node, here, there)
	}
	mirror := map[string]any{
		"job-id":          replicaJob(node),
		"device":          node,
		"target":          replicaTarget(node),
		"sync":            "full",
		"copy-mode":       "background",
		"buf-size":        mirrorBytes,
		"granularity":     mirrorGrain,
		"on-source-error": "report",
		"on-target-error": "report",
		"auto-dismiss":    false,
	}
	return r.source.monitor.Execute(ctx, "blockdev-mirror", mirror, nil)
}

// Copied reports whether all disks have been copied, and the fraction of bytes copied, from 0 to 1. It returns an error
// if a mirror has ended.
func (r *Replicator) Copied(ctx context.Context, nodes []string) (all bool, part float64, err error) {
	jobs, err := r.source.jobs(ctx)
	if err != nil {
		return false, 0, err
	}
	all = true
	done, total := int64(0), int64(0)
	for _, node := range nodes {
		j := jobs[replicaJob(node)]
		done, total = done+j.Done, total+j.Total
		switch j.Status {
		case "ready":
		case "created", "running", "paused", "standby":
			all = false
		default:
			return false, 0, fmt.Errorf("the mirror of disk %s has ended (%s): %s", node, j.Status, j.Error)
		}
	}
	return all, float64(done) / float64(max(1, total)), nil
}

// Bind makes the replication of the copied disks synchronous. Each guest write then completes only when both the disk
// and its replica have it.
func (r *Replicator) Bind(ctx context.Context, nodes []string) error {
	for _, node := range nodes {
		change := map[string]any{"id": replicaJob(node), "type": "mirror", "copy-mode": "write-blocking"}
		if err := r.source.monitor.Execute(ctx, "block-job-change", change, nil); err != nil {
			return err
		}
	}
	return nil
}

// Bound reports whether the replication of all disks is synchronous, and every completed write has reached the
// replicas.
func (r *Replicator) Bound(ctx context.Context, nodes []string) (bool, error) {
	var list []struct {
		ID     string `json:"device"`
		Synced bool   `json:"actively-synced"`
	}
	if err := r.source.monitor.Execute(ctx, "query-block-jobs", nil, &list); err != nil {
		return false, err
	}
	synced := 0
	for _, j := range list {
		if j.Synced && strings.HasPrefix(j.ID, replicaJob("")) {
			synced++
		}
	}
	return synced == len(nodes), nil
}

// Size returns the size of a disk in bytes.
func (r *Replicator) Size(ctx context.Context, node string) (int64, error) {
	sizes, err := r.source.blockNodes(ctx)
	if err == nil && sizes[node] == 0 {
		err = fmt.Errorf("QEMU has no disk %s", node)
	}
	return sizes[node], err
}

// End removes all mirror jobs that replicate the guest's disks, including those started by an earlier Replicator. The
// NBD servers that they write to must keep answering until End returns.
func (r *Replicator) End(ctx context.Context) error {
	return r.source.remove(ctx, replicaJob(""), replicaTarget("d"))
}
