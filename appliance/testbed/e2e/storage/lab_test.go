package storage

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
	"bumpless/migrate/qmp"
)

// diskLab is a site with real QEMU, initially without guests. Guests added to it have no operating system and use no
// CPU. The test writes to their disks through QMP, using the same block device as a real guest would.
type diskLab struct {
	*Cluster
	t     *testing.T
	began time.Time
	// socket is the QMP socket for the test. Bumpless needs move.sock only for a move or a standby.
	socket string
}

// labDir is the folder in which each server keeps its own disk images. labDisk is the image that most tests use.
const (
	labDir   = DiskDir + "/vm"
	labDisk  = labDir + "/vm.img"
	labBlock = 64 << 10
)

// newDiskLab starts a diskLab. For each host in roomMiB, labDir is a separate file system of that size.
func newDiskLab(t *testing.T, roomMiB map[string]int, more ...func(*ClusterOptions)) *diskLab {
	t.Helper()
	began := time.Now()
	folders := func(o *ClusterOptions) {
		for _, host := range []string{hostA, hostB} {
			own := filepath.Join(o.Dir, "fs-"+host)
			must(t, os.MkdirAll(own, 0o700))
			must(t, os.MkdirAll(filepath.Join(o.Dir, host), 0o700))
			must(t, os.Symlink(own, filepath.Join(o.Dir, host, "vm")))
			if mib := roomMiB[host]; mib > 0 {
				must(t, unix.Mount("lab", own, "tmpfs", 0, fmt.Sprintf("size=%dm", mib)))
				t.Cleanup(func() { _ = unix.Unmount(own, unix.MNT_DETACH) })
			}
		}
	}
	o := ClusterOptions{
		Hosts:           []string{hostA, hostB, WitnessHost},
		Timing:          DefaultTiming(),
		LinkBitsPerS:    1_000_000_000,
		Policy:          "bumpless",
		MarginMs:        100,
		ResumeLatencyMs: ResumeLatencyMs,
	}
	o.EditSite = func(site string) string { return strings.TrimSuffix(site, "guests:\n") }
	return &diskLab{startCluster(t, o, append([]func(*ClusterOptions){folders}, more...)...), t, began, "move.sock"}
}

func (l *diskLab) logf(format string, args ...any) {
	l.t.Helper()
	l.t.Logf("[%5.1f s] %s", time.Since(l.began).Seconds(), fmt.Sprintf(format, args...))
}

// on translates a path on a host into the path at which the test process sees that file.
func (l *diskLab) on(host, path string) string {
	if rest, is := strings.CutPrefix(path, DiskDir); is {
		return filepath.Join(l.Options().Dir, host, rest)
	}
	return path
}

// image creates a sparse raw image whose first dataMiB are filled with the byte fill.
func (l *diskLab) image(host, path string, sizeMiB, dataMiB int, fill byte) {
	l.t.Helper()
	f, err := os.Create(l.on(host, path))
	must(l.t, err)
	defer f.Close()
	for range dataMiB {
		_, err = f.Write(bytes.Repeat([]byte{fill}, 1<<20))
		must(l.t, err)
	}
	must(l.t, f.Truncate(int64(sizeMiB)<<20))
	must(l.t, f.Sync())
}

// holds returns the byte at an offset of a host's raw image, or -1 if it cannot be read.
func (l *diskLab) holds(host, path string, offset int64) int {
	f, err := os.Open(l.on(host, path))
	if err != nil {
		return -1
	}
	defer f.Close()
	var b [1]byte
	if _, err := f.ReadAt(b[:], offset); err != nil {
		return -1
	}
	return int(b[0])
}

func labGuest(name, disks string, more ...string) string {
	return fmt.Sprintf(
		"name: %s\nmemory_mib: 64\nbudget_ms: 1200\nfirmware: bios\nmac: 52:54:00:00:03:%02x\ndisks: [%s]\n%s\n",
		name, len(name), disks, strings.Join(more, "\n"))
}

func labLocal(sizeMiB int, replicate bool) string {
	return fmt.Sprintf("{path: %s, kind: local, size_mib: %d, replicate: %v}", labDisk, sizeMiB, replicate)
}

// try runs a bumpless command on a host, retrying while there is no leader.
func (l *diskLab) try(host string, words ...string) (string, error) {
	l.t.Helper()
	for end := time.Now().Add(30 * time.Second); ; time.Sleep(300 * time.Millisecond) {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
		out, err := l.Bed.Host(host).Exec(ctx,
			append([]string{l.Options().Binary, "--site", l.SiteFile()}, words...)...)
		cancel()
		if err != nil && time.Now().Before(end) && regexp.MustCompile(`no leader|is being elected`).Match(out) {
			continue // a new site is not ready for it yet
		}
		l.logf("%s$ bumpless %s\n%s", host, strings.Join(words, " "), out)
		return string(out), err
	}
}

func (l *diskLab) do(host string, words ...string) string {
	l.t.Helper()
	out, err := l.try(host, words...)
	must(l.t, err)
	return out
}

func (l *diskLab) file(text string) string {
	f, err := os.CreateTemp(l.Options().Dir, "guest-*.yaml")
	must(l.t, err)
	defer f.Close()
	_, err = f.WriteString(text)
	must(l.t, err)
	return f.Name()
}

// becomes reports whether, within the time limit, the guest's status on a host meets the given condition.
func (l *diskLab) becomes(host, name string, limit time.Duration, so func(api.Guest) bool) (last api.Guest, is bool) {
	for end := time.Now().Add(limit); ; time.Sleep(100 * time.Millisecond) {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		s, _ := api.GetStatus.Call(ctx, l.Client(host), api.Nothing{})
		cancel()
		for _, g := range s.Guests {
			if g.Name == name {
				if last = g; so(g) {
					return g, true
				}
			}
		}
		if time.Now().After(end) {
			return last, false
		}
	}
}

func (l *diskLab) await(host, name, what string, so func(api.Guest) bool) api.Guest {
	l.t.Helper()
	g, is := l.becomes(host, name, 90*time.Second, so)
	if !is {
		l.t.Fatalf("guest %s never %s: %+v", name, what, g)
	}
	l.logf("%s: guest %s %s", host, name, what)
	return g
}

func labRuns(g api.Guest) bool   { return g.LocalState == "running" && g.Move == "" }
func labInSync(g api.Guest) bool { return g.Replica != nil && g.Replica.InSync && g.Failover == "auto" }
func labOld(g api.Guest) bool    { return !labInSync(g) }
func labOff(g api.Guest) bool    { return !g.WantRunning && len(g.MayRun) == 0 }

// replicated starts the guest "vm" on host-a, and waits until its replica on host-b is in sync.
func (l *diskLab) replicated(sizeMiB, dataMiB int) api.Guest {
	l.t.Helper()
	l.image(hostA, labDisk, sizeMiB, dataMiB, 0x11)
	l.do(hostA, "guest", "add", l.file(labGuest("vm", labLocal(sizeMiB, true), "preferred_host: host-a")))
	return l.await(hostA, "vm", "has a replica in sync", labInSync)
}

func (l *diskLab) instanceDir(host, name string) string {
	dirs, _ := filepath.Glob(fmt.Sprintf("/proc/%d/root%s/bumpless/g/%s.*", l.Bed.Host(host).PID(), RunDir, name))
	if len(dirs) == 0 {
		return "/none"
	}
	return dirs[len(dirs)-1]
}

func (l *diskLab) monitor(host, name, command string, arguments, result any) error {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	q, err := qmp.Dial(ctx, filepath.Join(l.instanceDir(host, name), l.socket))
	if err != nil {
		return err
	}
	defer q.Close()
	return q.Execute(ctx, command, arguments, result)
}

func labIO(command string) map[string]string {
	return map[string]string{"command-line": `qemu-io -d /machine/peripheral/disk0/virtio-backend "` + command + `"`}
}

// copyOutput appends QEMU's pending output to its log. The daemon does that too, but some tests stop the daemon.
func copyOutput(log string) {
	fifo, err := syscall.Open(filepath.Join(filepath.Dir(log), "output"), syscall.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return // QEMU is gone
	}
	defer syscall.Close(fifo)
	f, err := os.OpenFile(log, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return
	}
	defer f.Close()
	b := make([]byte, 64<<10)
	if n, _ := syscall.Read(fifo, b); n > 0 { // an error means that there is no output
		_, _ = f.Write(b[:n]) // the caller then finds no answer
	}
}

// io runs one qemu-io command on the guest's first disk, and returns the result line.
func (l *diskLab) io(host, name, command string, limit time.Duration) (answer string, took time.Duration) {
	log := filepath.Join(l.instanceDir(host, name), "qemu.log")
	copyOutput(log)
	before, _ := os.ReadFile(log)
	began := time.Now()
	if err := l.monitor(host, name, "human-monitor-command", labIO(command), nil); err != nil {
		return "monitor: " + err.Error(), time.Since(began)
	}
	for time.Since(began) < limit {
		copyOutput(log)
		now, err := os.ReadFile(log)
		if err != nil {
			return "QEMU is gone", time.Since(began)
		}
		for line := range strings.Lines(string(now[min(len(before), len(now)):])) {
			if line, whole := strings.CutSuffix(line, "\n"); whole && !strings.Contains(line, " ops; ") {
				return line, time.Since(began)
			}
		}
		time.Sleep(5 * time.Millisecond)
	}
	return "no answer", time.Since(began)
}

// writeLimit is how long a test waits for a write that must succeed.
const writeLimit = 20 * time.Second

// write writes a block as the guest would, and reports whether the write was acknowledged within the limit.
func (l *diskLab) write(host, name string, offset int64, fill byte, limit time.Duration) bool {
	l.t.Helper()
	answer, took := l.io(host, name, fmt.Sprintf("aio_write -f -P %d %d %d", fill, offset, labBlock), limit)
	l.logf("%s writes %#x at %d on %s: %s (%v)", name, fill, offset, host, answer, took.Round(time.Millisecond))
	return strings.HasPrefix(answer, "wrote ")
}

func (l *diskLab) wrote(host, name string, offset int64, fill byte) {
	l.t.Helper()
	if !l.write(host, name, offset, fill, writeLimit) {
		l.t.Fatal("the write was not acknowledged")
	}
}

// reads reports whether the block at offset on the guest's disk is filled with the byte fill.
func (l *diskLab) reads(host, name string, offset int64, fill byte) bool {
	l.t.Helper()
	answer, _ := l.io(host, name, fmt.Sprintf("read -P %d %d %d", fill, offset, labBlock), 10*time.Second)
	l.logf("%s reads %#x at %d on %s: %s", name, fill, offset, host, answer)
	return strings.HasPrefix(answer, "read "+strconv.Itoa(labBlock))
}

// fill uses up all space in a host's labDir, and returns a function that frees the space.
func (l *diskLab) fill(host string) (free func()) {
	path := l.on(host, labDir+"/filler")
	f, err := os.Create(path)
	must(l.t, err)
	for n := 0; err == nil && n < 1<<16; n++ {
		_, err = f.Write(make([]byte, 16<<10))
	}
	f.Close()
	l.logf("%s: %v", host, err)
	return func() { os.Remove(path) }
}

func (l *diskLab) tool(words ...string) string {
	l.t.Helper()
	out, err := exec.Command(words[0], words[1:]...).CombinedOutput()
	if err != nil {
		l.t.Fatalf("%v: %v: %s", words, err, out)
	}
	return string(out)
}

func (l *diskLab) blackout() {
	for _, host := range l.Options().Hosts {
		must(l.t, l.Bed.PowerCut(host))
	}
	l.logf("the whole site is without power")
}

func (l *diskLab) powerOn(hosts ...string) {
	for _, host := range hosts {
		must(l.t, l.PowerOn(host))
	}
	l.logf("power on %v", hosts)
}
