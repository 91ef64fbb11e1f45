package xen

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/config"
	"bumpless/appliance/vm"
)

// fakeXL is a script that simulates xl, with a pair of files for each domain. Marker files next to the script inject
// faults: "fails", "lies" (report success and do nothing) and "slow".
const fakeXL = `#!/bin/bash
cd "$(dirname "$0")/domains"
echo "$*" >>../commands
name() { grep -l "^$1\$" *.id 2>/dev/null | sed 's/\.id$//'; }
case $1 in
list)
  printf 'Name                                        ID   Mem VCPUs\tState\tTime(s)\n'
  for f in *.id; do [ -e "$f" ] && printf '%-40s %5d   128     1     %s      34.4\n' "${f%.id}" "$(cat "$f")" "$(cat "${f%.id}.flags")"; done
  ;;
create)
  [ -e ../slow ] && sleep 60
  [ -e ../lies ] && exit 0
  n=$(sed -n 's/^name = "\(.*\)"/\1/p' "$4")
  echo $RANDOM >"$n.id"; echo -n --p--- >"$n.flags"
  [ ! -e ../fails ] || { echo 'libxl: error: no memory' >&2; exit 3; }
  ;;
unpause) echo -n -b---- >"$2.flags" ;;
destroy) n=$(name "$2"); rm "$n.id" "$n.flags" ;;
esac
exit 0
`

func testRunner(t *testing.T) (r *Runner, dir string) {
	t.Helper()
	dir = t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "domains"), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "xl"), []byte(fakeXL), 0o755); err != nil {
		t.Fatal(err)
	}
	specs := map[string]vm.Spec{"g": {
		Guest: config.Guest{
			Name:      "g",
			MemoryMiB: 128,
			VCPUs:     1,
			Kernel:    "/vmlinuz",
			Initrd:    "/initrd",
			Cmdline:   `a="b c"`,
		},
	}}
	return &Runner{
		Store:  vm.Store{RunDir: filepath.Join(dir, "run"), Specs: specs},
		Binary: filepath.Join(dir, "xl"),
	}, dir
}

func touch(t *testing.T, path ...string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(path...), nil, 0o644); err != nil {
		t.Fatal(err)
	}
}

func find(t *testing.T, r *Runner) []vm.Instance {
	t.Helper()
	instances, err := r.Find()
	if err != nil {
		t.Fatal(err)
	}
	return instances
}

func TestStartFindAndKill(t *testing.T) {
	r, _ := testRunner(t)
	if err := r.Start(t.Context(), "g", 3, false); err != nil {
		t.Fatal(err)
	}
	instances := find(t, r)
	if len(instances) != 1 || instances[0].Guest != "g" || instances[0].Epoch != 3 ||
		r.State(t.Context(), instances[0]) != vm.Running {
		t.Errorf("Find() = %+v; want g of epoch 3, running", instances)
	}
	if _, err := r.Kill(t.Context(), "g", 2); err != nil || len(find(t, r)) != 1 {
		t.Errorf("Kill up to epoch 2: %v, %d instances are left; want 1", err, len(find(t, r)))
	}
	if _, err := r.Kill(t.Context(), "g", 3); err != nil || len(find(t, r)) != 0 {
		t.Errorf("Kill up to epoch 3: %v, %d instances are left; want none", err, len(find(t, r)))
	}
	if _, err := os.Stat(r.Dir("g", 3)); err == nil {
		t.Error("the instance's directory is left")
	}
}

func TestFailedStartLeavesNoDomain(t *testing.T) {
	for what, want := range map[string]string{"fails": "no memory", "lies": "there is no domain"} {
		r, dir := testRunner(t)
		touch(t, dir, what)
		if err := r.Start(t.Context(), "g", 3, false); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Start() when xl %s = %v; want %q", what, err, want)
		}
		if instances := find(t, r); len(instances) != 0 {
			t.Errorf("when xl %s, there are instances: %+v", what, instances)
		}
	}
}

func TestKillCancelsPendingStart(t *testing.T) {
	r, dir := testRunner(t)
	touch(t, dir, "slow")
	started := make(chan error)
	go func() { started <- r.Start(t.Context(), "g", 3, false) }()
	for !r.isStarting("bumpless.g.3") {
		time.Sleep(time.Millisecond)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	if _, err := r.Kill(ctx, "g", 3); err != nil {
		t.Error(err)
	}
	if err := <-started; err == nil {
		t.Error("Start() = nil after Kill")
	}
	if instances := find(t, r); len(instances) != 0 {
		t.Errorf("Find() = %+v after Kill; want none", instances)
	}
}

// A paused domain left by a daemon that was killed during a start must not count as an instance.
func TestUnstartedDomainIsDestroyed(t *testing.T) {
	r, dir := testRunner(t)
	if err := r.Start(t.Context(), "g", 3, false); err != nil {
		t.Fatal(err)
	}
	touch(t, r.Dir("g", 3), unstarted)
	if err := os.WriteFile(filepath.Join(dir, "domains/bumpless.g.3.flags"), []byte("--p---"), 0o644); err != nil {
		t.Fatal(err)
	}
	holder := &Runner{Store: vm.Store{RunDir: r.RunDir}, Binary: r.Binary, Outside: true}
	if instances := find(t, holder); len(instances) != 1 {
		t.Errorf("Find() outside the daemon = %+v; want the instance, which the daemon may be starting", instances)
	}
	if instances := find(t, r); len(instances) != 0 {
		t.Errorf("Find() = %+v; want none", instances)
	}
	if left, _ := filepath.Glob(filepath.Join(dir, "domains/*.id")); len(left) != 0 {
		t.Errorf("remaining domains = %v; want none", left)
	}
}

func TestDomainConfiguration(t *testing.T) {
	s := vm.Spec{
		Guest: config.Guest{
			Name:      "g",
			MemoryMiB: 256,
			VCPUs:     2,
			Kernel:    "/vmlinuz",
			Initrd:    "/initrd",
			Cmdline:   `a="b c"`,
		},
		HostCPUs: []int{2, 3},
	}
	got, err := configuration(s, "bumpless.g.3", []port{{"52:54:00:00:00:01", "br-bus", "tap1"}})
	want := `name = "bumpless.g.3"
type = "pvh"
memory = 256
vcpus = 2
cpu_weight = 64
kernel = "/vmlinuz"
ramdisk = "/initrd"
extra = 'a="b c"'
cpus = "2,3"
on_poweroff = "destroy"
on_reboot = "destroy"
on_crash = "destroy"
on_watchdog = "destroy"
on_soft_reset = "destroy"
vif = ["mac=52:54:00:00:00:01,bridge=br-bus,vifname=tap1"]
`
	if err != nil || got != want {
		t.Errorf("configuration() = %v\n%s\nwant\n%s", err, got, want)
	}
	s.Disks = []vm.Disk{{Path: "/dev/disk/by-id/a,b"}, {Path: "/dev/sdb"}}
	const disks = `disk = ["vdev=xvda,format=raw,access=rw,backendtype=phy,target=/dev/disk/by-id/a,b", "vdev=xvdb,format=raw,access=rw,backendtype=phy,target=/dev/sdb"]`
	if got, err := configuration(s, "x", nil); err != nil || !strings.Contains(got, disks) {
		t.Errorf("with disks configuration() = %v\n%s\nwant\n%s", err, got, disks)
	}
	s.Cmdline = `both " and '`
	if _, err := configuration(s, "x", nil); err == nil {
		t.Error("configuration() accepts a command line that xl cannot quote; want an error")
	}
}

// For an instance that receives a move, Start creates no domain. The xl that the migrator runs creates it
// later.
func TestIncomingIsFoundWithoutDomain(t *testing.T) {
	r, dir := testRunner(t)
	if err := r.Start(t.Context(), "g", 4, true); err != nil {
		t.Fatal(err)
	}
	see := func(want vm.State, incoming bool) {
		t.Helper()
		instances := find(t, r)
		if len(instances) != 1 || instances[0].Epoch != 4 || instances[0].State != want ||
			r.Instance("g", 4).Incoming != incoming {
			t.Errorf("Find() = %+v; want the instance of epoch 4, %s", instances, want)
		}
	}
	see(vm.Incoming, true)
	domain := func(name, flags string) {
		t.Helper()
		old, _ := filepath.Glob(filepath.Join(dir, "domains/*"))
		for _, path := range old {
			if err := os.Remove(path); err != nil {
				t.Fatal(err)
			}
		}
		for file, text := range map[string]string{".id": "7\n", ".flags": flags} {
			if err := os.WriteFile(filepath.Join(dir, "domains", name+file), []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}
	}
	domain("bumpless.g.4--incoming", "--p---")
	see(vm.Incoming, true)
	domain("bumpless.g.4", "-b----")
	see(vm.Running, false)
	if _, err := r.Kill(t.Context(), "g", 4); err != nil {
		t.Fatal(err)
	}
	if instances := find(t, r); len(instances) != 0 {
		t.Errorf("after Kill() Find() = %+v; want none", instances)
	}
}

// A destroyed instance must count as alive until its pending disk writes have finished. Otherwise they could change the
// disk under a new instance on another host.
func TestInstanceLivesUntilWritesEnd(t *testing.T) {
	r, dir := testRunner(t)
	g := r.Specs["g"]
	g.Disks = []vm.Disk{{Path: "/dev/sdb"}}
	r.Specs["g"] = g
	ctx, giveUp := context.WithCancel(t.Context())
	writing := true
	r.isWriting = func(devices []string) (bool, error) {
		if len(devices) != 1 || devices[0] != "/dev/sdb" {
			t.Errorf("isWriting() was called with %q; want /dev/sdb", devices)
		}
		giveUp()
		return writing, nil
	}
	if err := r.Start(t.Context(), "g", 3, false); err != nil {
		t.Fatal(err)
	}
	if instances := find(t, r); len(instances) != 1 || instances[0].State != vm.Running {
		t.Errorf("Find() = %+v; want the instance once, running", instances)
	}
	if _, err := r.Kill(ctx, "g", 3); err == nil || !strings.Contains(err.Error(), "last writes") {
		t.Errorf("Kill() with writes in flight = %v; want an error that mentions them", err)
	}
	if left, _ := filepath.Glob(filepath.Join(dir, "domains/*.id")); len(left) != 0 {
		t.Errorf("Kill() left the domain: %v", left)
	}
	if instances := find(t, r); len(instances) != 1 || instances[0].State != vm.Unclear {
		t.Errorf("Find() with writes in flight = %+v; want the instance in state unclear", instances)
	}
	holder := &Runner{Store: vm.Store{RunDir: r.RunDir}, Binary: r.Binary, Outside: true, isWriting: r.isWriting}
	if instances := find(t, holder); len(instances) != 1 {
		t.Errorf("Find() without the guest's spec = %+v; want the instance", instances)
	}
	writing = false
	if instances := find(t, r); len(instances) != 0 {
		t.Errorf("Find() after its last write = %+v; want none", instances)
	}
	if _, err := r.Kill(t.Context(), "g", 3); err != nil {
		t.Error(err)
	}
}
