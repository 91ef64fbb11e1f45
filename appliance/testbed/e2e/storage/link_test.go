package storage

import (
	"errors"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/e2e"
	"bumpless/appliance/vm"
	"bumpless/migrate/qmp"
)

// The links to the destination stall just before the stop, while a write is on its way to the replica. QEMU can neither
// stop nor resume a guest before its writes have ended, so the move must end without a stop.
func TestE2ELongMoveWithALocalDiskKeepsItsBudgetIfItsLinkStalls(t *testing.T) {
	const budget = 1200 * time.Millisecond // see labGuest
	l := newDiskLab(t, nil)
	before := l.replicated(16, 16)
	l.moveWith(func() error {
		if err := errors.Join(l.Bed.Stall(hostB, LANA), l.Bed.Stall(hostB, LANB)); err != nil {
			return err
		}
		q, err := qmp.Dial(within(t), filepath.Join(l.instanceDir(hostA, "vm"), vm.DaemonSocket))
		if err != nil {
			return err
		}
		defer q.Close()
		return q.Execute(within(t), "human-monitor-command", labIO(fmt.Sprint("aio_write -P 34 1M ", labBlock)), nil)
	})
	// A QEMU that waits for a write in a stop does not answer its monitor, which also counts as a blackout.
	var blackout time.Duration
	ran := time.Now()
	l.await(hostA, "vm", "runs, and its move has ended", func(g api.Guest) bool {
		var status struct{ Running bool }
		if q, err := qmp.Dial(within(t), filepath.Join(l.instanceDir(hostA, "vm"), vm.DaemonSocket)); err == nil {
			defer q.Close()
			if q.Execute(within(t), "query-status", nil, &status) == nil && status.Running {
				blackout, ran = max(blackout, time.Since(ran)), time.Now()
			}
		}
		return status.Running && labRuns(g)
	})
	if l.logf("the guest did not run for at most %v", blackout); blackout > e2e.Limit(budget) {
		t.Errorf("blackout = %v; the budget is %v", blackout, budget)
	}
	must(t, errors.Join(l.Bed.Heal(hostB, LANA), l.Bed.Heal(hostB, LANB)))
	if g := l.await(hostA, "vm", "has a replica in sync", labInSync); g.Owner != hostA || g.Epoch != before.Epoch {
		t.Errorf("the guest is on %s with epoch %d; want its first instance on host-a", g.Owner, g.Epoch)
	}
	e2e.AwaitMember(t, l.Cluster, hostB)
	l.moved(hostB)
	if !l.reads(hostB, "vm", 1<<20, 0x22) {
		t.Error("the write that met the stall is lost")
	}
}

// The LAN's queue holds 20 ms. A copy that filled it would delay the frames of GOOSE and Sampled Values by as much.
func TestE2ELongFirstCopyLeavesTheOtherTrafficOnItsLANAlone(t *testing.T) {
	const dataMiB, linkMbitPerS = 96, 200
	l := newDiskLab(t, nil, func(o *ClusterOptions) { o.LinkBitsPerS = linkMbitPerS * 1e6 })
	for _, host := range []string{hostA, hostB} { // Reno fills queues, like CUBIC on a short path. BBR does not.
		_, err := l.Bed.Host(host).Exec(within(t), "sh", "-c", "echo reno > /proc/sys/net/ipv4/tcp_congestion_control")
		must(t, err)
	}
	l.image(hostA, labDisk, dataMiB, dataMiB, 0x11)
	l.do(hostA, "guest", "add", l.file(labGuest("vm", labLocal(dataMiB, false), "preferred_host: host-a")))
	l.await(hostA, "vm", "runs", labRuns)
	var services []*Service
	for _, lan := range []string{LANA, LANB} {
		s, err := NewService(l.Bed.Host(hostA), l.Bed.Host(hostB), lan)
		must(t, err)
		t.Cleanup(func() { s.Close() })
		services = append(services, s)
	}
	quietFrom := time.Now()
	time.Sleep(3 * time.Second)
	from, sent := time.Now(), l.sent()
	l.do(hostA, "guest", "edit", "vm",
		l.file(labGuest("vm", labLocal(dataMiB, true), "preferred_host: host-a")))
	l.await(hostA, "vm", "has a replica in sync", hasReplicaInSync)
	to := time.Now()
	if mib := l.sent() - sent; mib < dataMiB {
		t.Fatalf("%.0f MiB were sent; want at least %d, or the test proves nothing", mib, dataMiB)
	}
	for i, s := range services {
		must(t, s.Close())
		quiet, _ := s.Between(quietFrom, from)
		samples, states := s.Between(from, to)
		l.logf("%s: SV without a copy %v; with it %v; GOOSE %v", api.LANName(i), quiet, samples, states)
		if samples.Frames == 0 || samples.Lost+states.Lost > 0 {
			t.Errorf("%s: %d of %d frames were lost; want none", api.LANName(i), samples.Lost+states.Lost,
				samples.Frames+states.Frames)
		}
		if limit := quiet.P999 + e2e.Limit(5*time.Millisecond); samples.P999 > limit {
			t.Errorf("%s: 99.9 %% of the frames came through within %v; want at most %v", api.LANName(i),
				samples.P999, limit)
		}
	}
}
