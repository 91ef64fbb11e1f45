package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"bumpless/appliance/identity/pki"
	"bumpless/appliance/testbed"
	"bumpless/appliance/testbed/observer"
	"bumpless/appliance/testbed/protection"
	"bumpless/migrate/qmp"
)

// rig is two hosts with plain QEMU, joined by a simulated WAN link. The guest runs on host-a. Each migration creates an
// instance on host-b, which is killed after the measurement.
type rig struct {
	dir, binary, cache string
	bed                *testbed.Bed
	link               *link
	unlink             func() error // removes the simulated link
	observer           *observer.Observer
	load               load
	settings           protection.Settings
	source             *qmp.Client
	hardware           []string // extra QEMU arguments for both hosts
	relayFlags         []string
	address            func(host int) string // returns the address of a host, numbered from 1
}

var hostNames = []string{"host-a", "host-b"}

// migrationPort is in libvirt's port range, which relays intercept by default.
const migrationPort = "49152"

func newRig(ctx context.Context, binary, cache string, l load) (*rig, error) {
	binary, err1 := filepath.Abs(binary)
	cache, err2 := filepath.Abs(cache)
	dir, err3 := os.MkdirTemp("", "wan") // keep it short, because a socket path is limited to 108 bytes
	if err := errors.Join(err1, err2, err3); err != nil {
		return nil, err
	}
	r := &rig{
		dir:      dir,
		binary:   binary,
		cache:    cache,
		link:     newLink(line{}),
		load:     l,
		settings: protection.Defaults(),
		address:  onLANA,
	}
	r.settings.Dirty, r.settings.VerifyPassMs, r.settings.DiskWritesPerS = l.dirty, 1500, 0
	if err := r.build(ctx); err != nil {
		return nil, errors.Join(err, r.close())
	}
	return r, nil
}

func onLANA(host int) string { return testbed.Address(host, testbed.LANA) }

func (r *rig) build(ctx context.Context) (err error) {
	if r.bed, err = testbed.New(testbed.Options{Hosts: hostNames, Dir: r.dir}); err != nil {
		return err
	}
	if r.unlink, err = r.bed.Through("host-a", testbed.LANA, r.link.carry); err != nil {
		return err
	}
	if r.observer, err = observer.New(map[string]string{
		"host-a": testbed.Port("host-a", testbed.Bus),
		"host-b": testbed.Port("host-b", testbed.Bus),
	}); err != nil {
		return err
	}
	ca, err := pki.Init(r.dir+"/pki", "relays")
	if err != nil {
		return err
	}
	for i := range hostNames {
		if err := ca.Relay(r.address(i + 1)); err != nil {
			return err
		}
	}
	if r.source, err = r.start(ctx, "host-a"); err != nil {
		return err
	}
	_, err = r.observer.Wait(r.settings.GocbRef, 2*time.Minute,
		func(s testbed.Sighting) bool { return s.Report.VerifyPasses >= 2 })
	return err
}

// keepLogs appends the relays' logs to files in the folder.
func (r *rig) keepLogs(folder string) error {
	var errs []error
	for _, host := range hostNames {
		b, err := os.ReadFile(r.bed.Host(host).Dir + "/relay.log")
		if errors.Is(err, os.ErrNotExist) {
			continue // no selected method uses relays
		}
		errs = append(errs, err, appendTo(filepath.Join(folder, r.load.name+"-"+host+".log"), b))
	}
	return errors.Join(errs...)
}

func appendTo(path string, b []byte) error {
	f, err := os.OpenFile(path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	_, err = f.Write(b)
	return errors.Join(err, f.Close())
}

func (r *rig) close() error {
	if r.observer != nil {
		r.observer.Close()
	}
	var errs []error
	if r.unlink != nil {
		errs = append(errs, r.unlink())
	}
	if r.bed != nil {
		errs = append(errs, r.bed.Close())
	}
	return errors.Join(append(errs, os.RemoveAll(r.dir))...)
}

// start launches QEMU on the host. On host-b, QEMU waits for an incoming migration.
func (r *rig) start(ctx context.Context, host string, more ...string) (*qmp.Client, error) {
	words := []string{"qemu-system-x86_64", "-nodefaults", "-no-user-config", "-display", "none", "-M", "pc-q35-10.0",
		"-accel", "tcg", "-cpu", "max", "-smp", "1", "-m", "384",
		"-qmp", "unix:" + testbed.DiskDir + "/qmp,server=on,wait=off", "-device", "virtio-rng-pci",
		"-netdev", "tap,id=n0,ifname=guest0,script=no,downscript=no", "-device",
		"virtio-net-pci,netdev=n0,romfile=,mac=52:54:00:00:00:01",
		"-kernel", r.cache + "/guest-vmlinuz", "-initrd", r.cache + "/guest-initrd", "-append",
		"'" + testbed.BootLine + " " + r.settings.CommandLine() + "'"}
	words = append(append(words, r.hardware...), more...)
	if host == "host-b" {
		words = append(words, "-incoming", "defer")
	}
	script := fmt.Sprintf("ip link show guest0 >/dev/null 2>&1 || ip tuntap add guest0 mode tap; "+
		"ip link set guest0 master %s up; rm -f %s/qmp; exec >%s/qemu.log 2>&1; %s & echo $! >%s/qemu.pid",
		testbed.BusBridge, testbed.DiskDir, testbed.DiskDir, strings.Join(words, " "), testbed.DiskDir)
	h := r.bed.Host(host)
	if _, err := h.Exec(ctx, "sh", "-c", script); err != nil {
		return nil, err
	}
	var err error
	for end := time.Now().Add(30 * time.Second); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		var c *qmp.Client
		if c, err = qmp.Dial(ctx, h.Dir+"/qmp"); err == nil {
			return c, nil
		}
	}
	text, _ := os.ReadFile(h.Dir + "/qemu.log")
	return nil, fmt.Errorf("QEMU on %s: %w: %s", host, err, text)
}

// kill terminates the process in the host's file NAME.pid and waits for it to exit.
func (r *rig) kill(host, name string) {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	// it may have ended
	_, _ = r.bed.Host(host).Exec(ctx, "sh", "-c", fmt.Sprintf("p=$(cat %[1]s/%[2]s.pid) && kill $p && while kill -0 "+
		"$p 2>/dev/null; do sleep 0.05; done", testbed.DiskDir, name))
}

// tune sets the hosts' TCP parameters to Debian's defaults or, if tuned is true, to values for WAN links.
func (r *rig) tune(ctx context.Context, tuned bool) error {
	control, send, receive := "cubic", 4194304, 6291456
	if tuned {
		control, send, receive = "bbr", 64<<20, 64<<20
	}
	for _, host := range hostNames {
		script := fmt.Sprintf("set -e; cd /proc/sys/net/ipv4; echo %s >tcp_congestion_control; "+
			"echo 4096 16384 %d >tcp_wmem; echo 4096 131072 %d >tcp_rmem; echo 1 >tcp_no_metrics_save",
			control, send, receive)
		if _, err := r.bed.Host(host).Exec(ctx, "sh", "-c", script); err != nil {
			return err
		}
	}
	return nil
}

// relays starts a relay on each host and waits until they are connected.
func (r *rig) relays(ctx context.Context) error {
	for i, host := range hostNames {
		// certificate file names use dots instead of colons
		own, peer := strings.ReplaceAll(r.address(i+1), ":", "."), r.address(2-i)
		script := fmt.Sprintf("exec >>%[1]s/relay.log 2>&1; "+
			"%[2]s relay --install --peer %[3]s --cert %[4]s/pki/%[5]s.crt --log-level debug --status-socket "+
			"%[1]s/relay.sock %[6]s & echo $! >%[1]s/relay.pid",
			testbed.DiskDir, r.binary, peer, r.dir, own, strings.Join(r.relayFlags, " "))
		if _, err := r.bed.Host(host).Exec(ctx, "sh", "-c", script); err != nil {
			return err
		}
	}
	return awaitRelay(ctx, r.bed.Host("host-a").Dir+"/relay.sock")
}

func (r *rig) move(ctx context.Context, l namedLine, m method) (result row, err error) {
	result = row{
		Load:       r.load.name,
		Line:       l.name,
		BitsPerS:   l.BitsPerS,
		RoundTrip:  2e3 * l.OneWay.Seconds(),
		Loss:       l.Loss,
		Method:     m.name(),
		Pair:       m.pair,
		Migrations: 1,
	}
	r.link.line.Store(&l.line)
	if err := r.tune(ctx, m.tuned); err != nil {
		return result, err
	}
	destination, err := r.start(ctx, "host-b")
	if err != nil {
		return result, err
	}
	defer r.kill("host-b", "qemu")
	defer destination.Close()
	if m.pair {
		defer r.kill("host-a", "relay")
		defer r.kill("host-b", "relay")
		if err := r.relays(ctx); err != nil {
			return result, err
		}
	}
	for _, q := range []*qmp.Client{r.source, destination} {
		if err := prepare(ctx, q, m); err != nil {
			return result, err
		}
	}
	if err := destination.Execute(ctx, "migrate-incoming",
		map[string]string{"uri": "tcp:0.0.0.0:" + migrationPort}, nil); err != nil {
		return result, err
	}
	if err := r.measure(ctx, destination, &result); err != nil {
		return result, err
	}
	return result, r.resumeSource(ctx, destination)
}

// prepare sets the migration capabilities that libvirt would set, and the parameters of the method.
func prepare(ctx context.Context, q *qmp.Client, m method) error {
	var list []map[string]any
	for name, on := range map[string]bool{
		"return-path":    true,
		"switchover-ack": true,
		"events":         true,
		"multifd":        m.multifd > 0,
	} {
		list = append(list, map[string]any{"capability": name, "state": on})
	}
	if err := q.Execute(ctx, "migrate-set-capabilities", map[string]any{"capabilities": list}, nil); err != nil {
		return err
	}
	parameters := map[string]any{"max-bandwidth": int64(20e9), "downtime-limit": 300}
	if m.multifd > 0 {
		parameters["multifd-channels"], parameters["multifd-compression"] = m.multifd, "zstd"
	}
	return q.Execute(ctx, "migrate-set-parameters", parameters, nil)
}

// migrationTimeout is the time after which a migration is cancelled as not converging.
const migrationTimeout = 40 * time.Second

func (r *rig) measure(ctx context.Context, destination *qmp.Client, result *row) error {
	for len(r.source.Events) > 0 {
		<-r.source.Events
	}
	carried, began := r.link.bytes.Load(), time.Now()
	corrupt, _ := r.observer.Last(r.settings.GocbRef)
	if err := r.source.Execute(ctx, "migrate",
		map[string]string{"uri": "tcp:" + testbed.Address(2, testbed.LANA) + ":" + migrationPort}, nil); err != nil {
		return err
	}
	var stopped time.Time
	limit := time.After(migrationTimeout)
	for result.Outcome == "" {
		select {
		case e := <-r.source.Events:
			var data struct{ Status string }
			_ = json.Unmarshal(e.Data, &data) // not every event has data
			if e.Name == "STOP" {
				stopped = e.At
			}
			if e.Name == "MIGRATION" && data.Status == "failed" {
				result.Outcome = "failed"
			}
		case e, open := <-destination.Events:
			if !open {
				result.Outcome = "the destination ended"
			} else if e.Name == "RESUME" {
				result.Outcome = moved
				result.TotalS, result.StopMs = e.At.Sub(began).Seconds(), float64(e.At.Sub(stopped).Microseconds())/1e3
			}
		case <-limit:
			result.Outcome = fmt.Sprintf("not in %v", migrationTimeout)
			if err := r.source.Execute(ctx, "migrate_cancel", nil, nil); err != nil {
				return err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	result.LinkBytes = r.link.bytes.Load() - carried
	if result.Outcome != moved {
		return nil
	}
	// Wait until the destination instance has verified all of its memory once.
	start, err := r.observer.Wait(r.settings.GocbRef, 20*time.Second,
		func(s testbed.Sighting) bool { return s.Source == "host-b" })
	if err != nil {
		return err
	}
	end, err := r.observer.Wait(r.settings.GocbRef, 30*time.Second, func(s testbed.Sighting) bool {
		return s.Report.VerifyPasses >= start.Report.VerifyPasses+2
	})
	result.Corrupt = end.Report.CorruptPages - corrupt.Report.CorruptPages
	return err
}

// resumeSource stops the destination instance and resumes the guest on the source.
func (r *rig) resumeSource(ctx context.Context, destination *qmp.Client) error {
	_ = destination.Execute(ctx, "stop", nil, nil) // it may have ended
	var status struct{ Running bool }
	for end := time.Now().Add(20 * time.Second); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		if err := r.source.Execute(ctx, "query-status", nil, &status); err != nil {
			return err
		}
		if status.Running {
			_, err := r.observer.Wait(r.settings.GocbRef, 20*time.Second,
				func(s testbed.Sighting) bool { return s.Source == "host-a" })
			return err
		}
		_ = r.source.Execute(ctx, "cont", nil, nil) // QEMU rejects this while it is still finishing the migration
	}
	return errors.New("the guest did not resume on the source")
}
