package qemu

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"bumpless/appliance/testbed/e2e"
	"bumpless/appliance/testbed/protection"
	"bumpless/appliance/vm"
	"bumpless/migrate/memory"
	"bumpless/migrate/migratorapi"
	"bumpless/migrate/supervise"
)

// standby is a move that waits for its command.
type standby struct {
	*move
	config      migratorapi.SourceConfig
	bytesToWarm float64 // traffic until the standby was warm
}

// beginStandby starts a standby on the other host.
func (r *rig) beginStandby(change func(*migratorapi.SourceConfig, *migratorapi.DestinationConfig)) standby {
	r.t.Helper()
	m, config := r.prepare(func(s *migratorapi.SourceConfig, d *migratorapi.DestinationConfig) {
		s.Standby, d.Standby = true, true
		if change != nil {
			change(s, d)
		}
	})
	m.source = r.start("source", config)
	return standby{move: m, config: config}
}

// report returns the standby's next report.
func (s standby) report() migratorapi.StandbyReport {
	s.t.Helper()
	e := s.source.until("a report", func(e migratorapi.Event) bool { return e.Standby != nil })
	if e == nil {
		s.t.Fatalf("the standby ended: %+v", s.source.ended)
	}
	return *e.Standby
}

func (s standby) warm() standby {
	s.t.Helper()
	for range 60 {
		report := s.report()
		if s.bytesToWarm += report.LinkBytesPerS; report.Warm {
			return s
		}
	}
	s.t.Fatalf("the standby does not become warm: %+v", s.report())
	return s
}

func (s standby) order() {
	must(s.t, json.NewEncoder(s.source.stdin).Encode(migratorapi.Command{Command: "move", Source: &s.config}))
}

// pid returns the process ID of an instance.
func (r *rig) pid(host string, epoch uint64) int {
	r.t.Helper()
	instances, err := r.runners[host].Find()
	must(r.t, err)
	for _, c := range instances {
		if c.Epoch == epoch {
			return c.PID
		}
	}
	r.t.Fatalf("%s has no instance with epoch %d", host, epoch)
	return 0
}

// memoryPath returns the path of an instance's memory file.
func (r *rig) memoryPath(host string, epoch uint64) string {
	r.t.Helper()
	paths, err := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", r.pid(host, epoch)))
	must(r.t, err)
	for _, path := range paths {
		if name, _ := os.Readlink(path); strings.Contains(name, "memory-backend-memfd") { // it may have been closed
			return path
		}
	}
	r.t.Fatalf("the instance on %s has no memory file", host)
	return ""
}

// comparesMemory configures a move that moveAndCompare can hold before the destination loads the devices.
func comparesMemory(s *migratorapi.SourceConfig, d *migratorapi.DestinationConfig) {
	s.BudgetMs, d.PauseAt = 30_000, migratorapi.Loading
}

// moveAndCompare commands the move, and compares the two memory files byte for byte while the guest is stopped. Unlike
// the digest, the comparison also reveals writes that QEMU has not reported.
func (s standby) moveAndCompare() *migratorapi.Result {
	s.t.Helper()
	s.order()
	stop := s.source.phase(migratorapi.Stopped)
	if e := s.destination.phase(migratorapi.Loading); e == nil || e.Phase != migratorapi.Loading {
		s.t.Fatalf("result = %+v; want the guest to be loaded", s.source.result())
	}
	src, err := os.ReadFile(s.memoryPath(s.from, s.epoch))
	must(s.t, err)
	dst, err := os.ReadFile(s.memoryPath(s.to, s.incoming))
	must(s.t, err)
	for at := 0; at < len(src); at += 4096 {
		if !bytes.Equal(src[at:at+4096], dst[at:at+4096]) {
			s.t.Errorf("the page at 0x%x differs", at)
		}
	}
	s.destination.send("on")
	result, _ := s.settle()
	if result == nil || result.Outcome != migratorapi.Moved {
		s.t.Fatalf("result = %+v; want moved", result)
	}
	s.t.Logf("stopped %.0f ms after the command: %+v", stop.AtMs, *result)
	if limit := e2e.Limit(200 * time.Millisecond); stop.AtMs > migratorapi.Ms(limit) {
		s.t.Errorf("the guest was stopped %.0f ms after the command; want at most %s", stop.AtMs, limit)
	}
	s.runsOnlyOn(s.to)
	return result
}

// cpuTime returns the CPU time of the threads of a process whose names contain part.
func cpuTime(t *testing.T, pid int, part string) (sum time.Duration) {
	t.Helper()
	threads, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*", pid))
	must(t, err)
	for _, thread := range threads {
		name, err := os.ReadFile(thread + "/comm")
		stat, statErr := os.ReadFile(thread + "/schedstat")
		if err != nil || statErr != nil || !strings.Contains(string(name), part) {
			continue // the thread may have ended
		}
		ns, err := strconv.ParseInt(strings.Fields(string(stat))[0], 10, 64)
		must(t, err)
		sum += time.Duration(ns)
	}
	if sum == 0 {
		t.Fatalf("process %d has no thread with %q in its name", pid, part)
	}
	return sum
}

func (s standby) cpuTimes() [3]time.Duration {
	return [3]time.Duration{cpuTime(s.t, s.source.cmd.Process.Pid, ""), cpuTime(s.t, s.destination.cmd.Process.Pid, ""),
		cpuTime(s.t, s.pid(s.from, s.epoch), "mig/src/main")}
}

func TestE2EStandbyIsCheapAndMovesAtOnce(t *testing.T) {
	r := newRig(t, 2000, []protection.Region{}...) // an idle guest
	r.boot()
	shapeLoopback(t, "1gbit")
	s := r.beginStandby(comparesMemory).warm()
	for range 10 { // the standby learns which pages keep changing
		s.report()
	}
	const reports = 20
	began, before, traffic := time.Now(), s.cpuTimes(), 0.0
	for range reports {
		report := s.report()
		t.Logf("%+v", report)
		traffic += report.LinkBytesPerS * 8 / reports
	}
	var percent [3]float64
	for i, after := range s.cpuTimes() {
		percent[i] = 100 * (after - before[i]).Seconds() / time.Since(began).Seconds()
	}
	t.Logf("source, destination and QEMU: %.2f %% of a core; %.0f bit/s", percent, traffic)
	if sum := percent[0] + percent[1] + percent[2]; e2e.SpeedChecks && (sum > 5 || traffic > 1e6) {
		t.Errorf("the standby takes %.1f %% of a core and %.0f bit/s; want at most 5 %% and 1 Mbit/s", sum, traffic)
	}
	var seeds memory.Seeds
	defer seeds.Hold(rigGuest, r.pid(r.at, r.epoch))()
	s.moveAndCompare()

	if r.seed = seeds.Take(rigGuest); r.seed == nil {
		t.Fatal("the old instance has left no seed")
	}
	defer r.seed.Close()
	back := r.beginStandby(func(s *migratorapi.SourceConfig, d *migratorapi.DestinationConfig) {
		comparesMemory(s, d)
		d.SeedFD = supervise.SeedFD
	}).warm()
	t.Logf("warm after %.0f bytes, and after %.0f bytes with a seed", s.bytesToWarm, back.bytesToWarm)
	if back.bytesToWarm > s.bytesToWarm/2 {
		t.Error("the seed has saved less than half of the traffic")
	}
	back.moveAndCompare()

	s = r.beginStandby(nil) // this move is commanded before the first copy
	s.order()
	if result, _ := s.settle(); result == nil || result.Outcome != migratorapi.Moved && !missedItsDeadline(result) {
		t.Fatalf("result = %+v; want moved", result)
	}
	s.runsOnlyOn(r.at)
}

func TestE2EStandbyNeverHarmsTheGuest(t *testing.T) {
	disk := vm.Disk{Path: filepath.Join(t.TempDir(), "disk.raw"), Format: "raw"}
	r := diskRig(t, disk, disk)
	r.bootDisk()
	ended := func(s standby, want string) {
		t.Helper()
		if result := s.source.result(); result == nil || result.Outcome != migratorapi.Failed ||
			!strings.Contains(result.Reason, want) {
			t.Fatalf("result = %+v; want failed with %q", result, want)
		}
	}
	pause := func(s standby) {
		t.Helper()
		must(t, r.runners[r.at].Pause(r.within(e2e.Limit(time.Second)), rigGuest, r.epoch))
		ended(s, "paused from outside")
		if state := r.state(r.at, r.epoch); state != vm.Paused || !lockedOut(t, disk.Path) {
			t.Fatalf("the guest is %q; want it paused, with its disk locked", state)
		}
		s.settle()
	}
	pause(r.beginStandby(nil).warm())

	// During the first copy, QEMU's migration thread notices the pause by itself.
	shapeLoopback(t, "200mbit")
	s := r.beginStandby(nil)
	s.source.phase(migratorapi.Streaming)
	pause(s)
	shapeLoopback(t, "1gbit")

	s = r.beginStandby(nil).warm()
	must(t, s.destination.cmd.Process.Signal(syscall.SIGSTOP))
	ended(s, "has not answered")
	if state := r.state(r.at, r.epoch); state != vm.Running {
		t.Fatalf("the guest is %q; want it running", state)
	}
	s.destination.kill()
	s.settle()
	r.checkDisk(r.at)

	// The standby follows the guest through a reboot.
	s = r.beginStandby(comparesMemory).warm()
	r.reset(systemReset)
	s.warm().moveAndCompare()
	r.checkDisk(r.at)
}
