package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/testbed"
	"bumpless/appliance/testbed/protection"
	"bumpless/migrate/qmp"
	"bumpless/migrate/relay"
)

// The ports that `qm migrate --migration_type insecure` uses: the first two free ports from 60000 to 60050.
const (
	proxmoxMemory = "60000"
	proxmoxDisk   = "60001"
)

// drive is the name of both the disk and its NBD export.
const drive = "drive-virtio0"

// newProxmox returns a rig with two hosts, a pair of relays and a guest with a local disk. It does not run Proxmox VE.
// The tests replay the QMP commands of `qm migrate` (package qemu-server, QemuMigrate.pm and vm_start_nolock).
func newProxmox(t *testing.T, address func(int) string, flags ...string) *rig {
	t.Helper()
	dir, err := os.MkdirTemp("", "wan") // keep it short, because a socket path is limited to 108 bytes
	must(t, err)
	r := &rig{
		dir:        dir,
		binary:     self(t),
		cache:      filepath.Dir(guestFile(t, "guest-initrd")),
		settings:   protection.Defaults(),
		relayFlags: flags,
		address:    address,
		link:       newLink(line{BitsPerS: 1e9, OneWay: 10 * time.Millisecond}),
	}
	t.Cleanup(func() {
		for _, host := range hostNames {
			text, _ := os.ReadFile(filepath.Join(dir, host, "relay.log"))
			t.Logf("relay of %s:\n%s", host, text)
		}
		must(t, r.close())
	})
	r.hardware = []string{"-drive", "file=" + testbed.DiskDir + "/disk.raw,if=none,format=raw,id=" + drive, "-device",
		"virtio-blk-pci,drive=" + drive}
	for _, host := range hostNames {
		must(t, os.MkdirAll(filepath.Join(dir, host), 0o755))
		disk := filepath.Join(dir, host, "disk.raw")
		must(t, os.WriteFile(disk, nil, 0o600))
		must(t, os.Truncate(disk, int64(r.settings.DiskMiB)<<20))
	}
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	defer cancel()
	must(t, r.build(ctx))
	return r
}

// monitor sends QEMU the same QMP commands that Proxmox would send.
type monitor struct {
	t *testing.T
	*qmp.Client
}

func (m monitor) do(command string, arguments, result any) {
	m.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	must(m.t, m.Execute(ctx, command, arguments, result))
}

// capabilities enables auto-converge, xbzrle and dirty-bitmaps. It disables all others, including return-path.
func (m monitor) capabilities() {
	var known, list []map[string]any
	m.do("query-migrate-capabilities", nil, &known)
	for _, c := range known {
		name := c["capability"]
		list = append(list, map[string]any{
			"capability": name,
			"state":      name == "auto-converge" || name == "xbzrle" || name == "dirty-bitmaps",
		})
	}
	m.do("migrate-set-capabilities", map[string]any{"capabilities": list}, nil)
}

// await polls the only block job until ok returns true.
func (m monitor) await(what string, ok func(job map[string]any) bool) {
	m.t.Helper()
	var jobs []map[string]any
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		jobs = nil
		m.do("query-block-jobs", nil, &jobs)
		var job map[string]any
		if len(jobs) > 0 {
			job = jobs[0]
		}
		if ok(job) {
			return
		}
	}
	m.t.Fatalf("the mirror is %v; want it to be %s", jobs, what)
}

// receive replays the commands that `qm start` sends to the destination.
func (m monitor) receive(address string) {
	m.do("migrate-incoming", map[string]string{"uri": "tcp:" + bracketed(address) + ":" + proxmoxMemory}, nil)
	m.do("nbd-server-start", map[string]any{"addr": map[string]any{
		"type": "inet",
		"data": map[string]string{"host": address, "port": proxmoxDisk},
	}}, nil)
	var blocks []struct {
		Device   string
		Inserted struct {
			Node string `json:"node-name"`
		}
	}
	m.do("query-block", nil, &blocks)
	for _, b := range blocks {
		if b.Device == drive {
			m.do("block-export-add", map[string]any{
				"id":        drive,
				"node-name": b.Inserted.Node,
				"writable":  true,
				"type":      "nbd",
				"name":      drive,
			}, nil)
		}
	}
	m.capabilities()
}

// send replays the commands that `qm migrate` sends to the source, until the memory is transferred.
func (m monitor) send(address string) {
	m.t.Helper()
	// Proxmox backups keep a bitmap of the blocks that changed since the last backup.
	m.do("block-dirty-bitmap-add", map[string]string{"node": drive, "name": "backup"}, nil)
	target := "nbd:" + bracketed(address) + ":" + proxmoxDisk + ":exportname=" + drive
	m.do("drive-mirror", map[string]any{
		"device":       drive,
		"target":       target,
		"sync":         "full",
		"mode":         "existing",
		"format":       "nbd",
		"auto-dismiss": false,
	}, nil)
	m.await("ready", func(job map[string]any) bool { return job["ready"] == true })
	m.do("block-job-change", map[string]string{"id": drive, "type": "mirror", "copy-mode": "write-blocking"}, nil)
	m.await("actively synced", func(job map[string]any) bool { return job["actively-synced"] == true })
	m.capabilities()
	downtimeMs := 100
	m.do("migrate-set-parameters", map[string]any{
		"max-bandwidth":     16 << 30,
		"downtime-limit":    downtimeMs,
		"xbzrle-cache-size": 32 << 20,
	}, nil)
	m.do("migrate", map[string]string{"uri": "tcp:" + bracketed(address) + ":" + proxmoxMemory}, nil)
	var last int64
	for more, end := 0, time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		var state struct {
			Status string
			Error  string `json:"error-desc"`
			RAM    struct{ Remaining int64 }
		}
		m.do("query-migrate", nil, &state)
		switch state.Status {
		case "completed":
			return
		case "failed", "cancelled":
			m.t.Fatalf("the migration has %s: %s", state.Status, state.Error)
		}
		if last > 0 && state.RAM.Remaining > last || state.RAM.Remaining == 0 {
			more++
		}
		if last = state.RAM.Remaining; more > 5 {
			more, downtimeMs = 0, 2*downtimeMs
			m.do("migrate-set-parameters", map[string]any{"downtime-limit": downtimeMs}, nil)
		}
	}
	m.t.Fatal("the migration does not end")
}

func bracketed(address string) string {
	if strings.Contains(address, ":") {
		return "[" + address + "]"
	}
	return address
}

// qmMigrate moves the guest from host-a to host-b, which has the given address.
func (r *rig) qmMigrate(t *testing.T, address string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	client, err := r.start(ctx, "host-b", "-S")
	must(t, err)
	source, destination := monitor{t, r.source}, monitor{t, client}
	destination.receive(address)
	source.send(address)
	source.do("block-job-cancel", map[string]string{"device": drive}, nil)
	source.await("over", func(job map[string]any) bool { return job == nil || job["status"] == "concluded" })
	destination.do("nbd-server-stop", nil, nil)
	destination.do("cont", nil, nil)
	source.do("quit", nil, nil)
}

// intact checks that the guest runs on host-b with the memory and the disk that it has written.
func (r *rig) intact(t *testing.T) {
	t.Helper()
	start, err := r.observer.Wait(r.settings.GocbRef, 30*time.Second,
		func(s testbed.Sighting) bool { return s.Source == "host-b" })
	must(t, err)
	end, err := r.observer.Wait(r.settings.GocbRef, time.Minute, func(s testbed.Sighting) bool {
		return s.Report.VerifyPasses >= start.Report.VerifyPasses+2 && s.Report.DiskPasses >= start.Report.DiskPasses+2
	})
	must(t, err)
	if end.Report.BootID != start.Report.BootID || end.Report.CorruptPages != 0 || end.Report.DiskCorrupt != 0 {
		t.Errorf("the guest reports %+v; want nothing corrupt", end.Report)
	}
}

// The test moves a guest with a local disk as Proxmox would. Proxmox does not enable QEMU's return path, so the source
// QEMU gets no confirmation and considers the guest gone once it has passed the last byte to the kernel. The guest must
// not be lost even if the relays cannot keep the downtime limit that --max-stop sets.
func TestE2EProxmoxsSequenceGoesThroughThePair(t *testing.T) {
	r := newProxmox(t, onLANA, "--max-stop", "20ms")
	r.goesThroughThePair(t)
}

// The Proxmox sequence must also work if the relays, their rules and the hypervisors use only IPv6.
func TestE2EProxmoxsSequenceGoesThroughThePairByIPv6(t *testing.T) {
	r := newProxmox(t, func(host int) string { return fmt.Sprintf("fd77:1::%d", host) })
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for i, name := range hostNames {
		_, err := r.bed.Host(name).Exec(ctx, "sh", "-c", fmt.Sprintf("ip -4 addr flush dev lana; "+
			"echo 0 >/proc/sys/net/ipv6/conf/lana/disable_ipv6; ip addr add %s/64 dev lana nodad", r.address(i+1)))
		must(t, err)
	}
	r.goesThroughThePair(t)
}

func (r *rig) goesThroughThePair(t *testing.T) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	defer cancel()
	must(t, r.relays(ctx))
	// QEMU need not send the holes of an image, so only the blocks that the guest has written must cross the link.
	const writtenBlocks = 256
	_, err := r.observer.Wait(r.settings.GocbRef, time.Minute,
		func(s testbed.Sighting) bool { return s.Report.DiskWritten >= writtenBlocks })
	must(t, err)
	r.qmMigrate(t, r.address(2))
	r.intact(t)
	status, err := relay.Ask(ctx, r.bed.Host("host-a").Dir+"/relay.sock")
	must(t, err)
	kinds := map[string]relay.Migration{}
	for _, m := range status.Migrations {
		kinds[m.Kind] = m
	}
	text, _ := json.MarshalIndent(status.Migrations, "", " ")
	t.Logf("%s", text)
	if m := kinds["QEMU"]; m.State != relay.Done || m.StopMs == 0 || m.Saved() == 0 ||
		m.To != net.JoinHostPort(r.address(2), proxmoxMemory) {
		t.Errorf("the guest's memory: %+v; want it done, with its stop and savings", m)
	}
	if m := kinds["NBD"]; m.State != relay.Done || m.TakenBytes < writtenBlocks*protection.BlockSize {
		t.Errorf("the guest's disk: %+v; want it done", m)
	}
}
