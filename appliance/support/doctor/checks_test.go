package doctor

import (
	"errors"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jsimonetti/rtnetlink/v2/driver"
	"golang.org/x/sys/unix"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/host/bridge"
	"bumpless/appliance/host/devusers"
	"bumpless/appliance/vm"
	"bumpless/appliance/vm/qemu"
	"bumpless/watchdog/device"
	"bumpless/watchdog/fence"
)

// expect checks that got matches want, in any sequence. Each entry of want has the form "SEVERITY text".
func expect(t *testing.T, got []Finding, want ...string) {
	t.Helper()
	var texts []string
	for _, f := range got {
		texts = append(texts, string(f.Severity)+" "+f.Summary)
		if bad := f.Severity == Critical || f.Severity == Warning; bad && (f.Impact == "" || f.Remedy == "") {
			t.Errorf("finding %q lacks an impact or a remedy", f.Summary)
		}
	}
	for _, w := range want {
		severity, text, _ := strings.Cut(w, " ")
		if !slices.ContainsFunc(texts, func(t string) bool {
			return strings.HasPrefix(t, severity+" ") && strings.Contains(t, text)
		}) {
			t.Errorf("findings are %q; want %q among them", texts, w)
		}
	}
	if len(got) != len(want) {
		t.Errorf("findings are %q; want %d", texts, len(want))
	}
}

func TestEvaluateAddresses(t *testing.T) {
	self := config.Host{Name: "host-a", LanA: "10.1.0.1", LanB: "10.2.0.1", BusBridge: "br-bus"}
	port := func(name, address string) nic {
		return nic{name: name, up: true, carrier: true, mtu: 1500, addresses: []net.IP{net.ParseIP(address)}}
	}
	a, b := port("eth0", "10.1.0.1"), port("eth1", "10.2.0.1")
	down, unplugged := b, b
	down.up, unplugged.carrier = false, false
	both := a
	both.addresses = append(both.addresses, b.addresses...)
	for _, c := range []struct {
		name string
		self config.Host
		nics []nic
		want []string
	}{
		{"all is well", self, []nic{a, b}, []string{"ok LAN A 10.1.0.1 on eth0"}},
		{"one is missing", self, []nic{a}, []string{"warning no interface has the address 10.2.0.1 (LAN B)"}},
		{"both are missing", self, nil, []string{"critical 10.1.0.1", "critical 10.2.0.1"}},
		{"down", self, []nic{a, down}, []string{"warning interface eth1 (LAN B) is down"}},
		{"no cable", self, []nic{a, unplugged}, []string{"warning interface eth1 (LAN B) has no link"}},
		{"one port for both", self, []nic{both}, []string{"warning both on interface eth0"}},
		{"on the station bus", self, []nic{a, port("br-bus", "10.2.0.1")},
			[]string{"warning LAN B is on the station bus", "ok LAN A"}},
		{"one LAN", config.Host{LanA: "10.1.0.1"}, []nic{a}, []string{"warning one LAN"}},
	} {
		t.Run(c.name, func(t *testing.T) { expect(t, evaluateAddresses(c.self, c.nics), c.want...) })
	}
}

func TestEvaluateLANs(t *testing.T) {
	refused := errors.New("connection refused")
	over := func(host, lan string, change func(*path)) *path {
		p := &path{
			host:     host,
			lan:      lan,
			to:       "10.0.0.2",
			sizes:    []int{64, 1400, 1500},
			answered: []int{echoRounds, echoRounds, echoRounds},
		}
		if change != nil {
			change(p)
		}
		return p
	}
	dead := func(p *path) { p.answered, p.api = []int{0, 0, 0}, refused }
	small := func(p *path) { p.answered = []int{echoRounds, echoRounds, 0} }
	for _, c := range []struct {
		name  string
		paths []*path
		want  []string
	}{
		{"all is well", []*path{over("b", "LAN A", nil), over("b", "LAN B", nil)}, []string{"ok LAN A", "ok LAN B"}},
		{"one LAN is dead", []*path{over("b", "LAN A", dead), over("b", "LAN B", nil)},
			[]string{"warning no answer from host b over LAN A", "ok LAN B"}},
		{"one host is off", []*path{over("b", "LAN A", dead), over("c", "LAN A", nil)},
			[]string{"warning host b does not answer over any LAN", "ok host c"}},
		{"no host answers", []*path{over("b", "LAN A", dead), over("c", "LAN A", dead)},
			[]string{"critical host b", "critical host c"}},
		{"large frames are lost on one LAN", []*path{over("b", "LAN A", small), over("b", "LAN B", nil)},
			[]string{"warning packets of 1500 bytes to host b over LAN A (10.0.0.2) are lost; packets of 1400 bytes pass",
				"ok LAN B"}},
		{"large frames are lost on both", []*path{over("b", "LAN A", small), over("b", "LAN B", small)},
			[]string{"critical LAN A", "critical LAN B"}},
		{"ICMP is blocked", []*path{over("b", "LAN A", func(p *path) { p.answered = []int{0, 0, 0} })},
			[]string{"not-checked the size of frames"}},
		{"the API is blocked on one LAN",
			[]*path{over("b", "LAN A", func(p *path) { p.api = refused }), over("b", "LAN B", nil)},
			[]string{"warning the port of the control API", "ok LAN B"}},
		{"the Raft port is blocked", []*path{over("b", "LAN A", func(p *path) { p.raft = refused })},
			[]string{"warning the port of the Raft log"}},
		{"packets are lost", []*path{over("b", "LAN A", func(p *path) { p.answered = []int{5, 6, 7} })},
			[]string{"warning 3 of 8 small packets"}},
		{"the daemon does not run", []*path{over("b", "LAN A", func(p *path) { p.api = refused })},
			[]string{"ok LAN A", "not-checked the daemon of host b"}},
	} {
		t.Run(c.name, func(t *testing.T) { expect(t, evaluateLANs(c.paths), c.want...) })
	}
}

func TestEvaluateClocks(t *testing.T) {
	expect(t, evaluateClocks(map[string]time.Duration{"b": -time.Second, "c": time.Second}), "ok agrees with 2 other")
	expect(t, evaluateClocks(map[string]time.Duration{"b": -1024 * 7 * 24 * time.Hour}), "warning b by -172032h")
	expect(t, evaluateSynchronisation(config.Site{}, false), "warning not synchronised")
}

func TestEvaluateStateDir(t *testing.T) {
	const ext4 = unix.EXT4_SUPER_MAGIC
	quickly := []time.Duration{time.Millisecond, time.Millisecond, time.Millisecond}
	slowly := []time.Duration{time.Millisecond, 80 * time.Millisecond, time.Second}
	for _, c := range []struct {
		name string
		v    volume
		want string
	}{
		{"a disk", volume{dir: "/s", exists: true, kind: ext4, freeMiB: 9999, syncs: quickly}, "ok 9999 MiB free"},
		{"not created yet", volume{dir: "/s", kind: ext4, freeMiB: 9999}, "ok will be created"},
		{"tmpfs", volume{dir: "/s", exists: true, kind: unix.TMPFS_MAGIC, freeMiB: 9999, syncs: quickly},
			"critical (tmpfs)"},
		{"live system", volume{dir: "/s", kind: unix.OVERLAYFS_SUPER_MAGIC, freeMiB: 9999}, "critical (overlay)"},
		{"read-only", volume{dir: "/s", exists: true, kind: ext4, readOnly: true, freeMiB: 9999}, "critical read-only"},
		{"broken", volume{dir: "/s", exists: true, kind: ext4, failed: unix.EIO, freeMiB: 9999},
			"critical input/output error"},
		{"full", volume{dir: "/s", exists: true, kind: ext4, freeMiB: 12, syncs: quickly}, "warning 12 MiB free"},
		{"slow", volume{dir: "/s", exists: true, kind: ext4, freeMiB: 9999, syncs: slowly}, "warning takes 80ms"},
	} {
		t.Run(c.name, func(t *testing.T) { expect(t, evaluateState(c.v), c.want) })
	}
	expect(t, evaluateRun(volume{dir: "/r", kind: ext4}), "critical not on a tmpfs")
	expect(t, evaluateRun(volume{dir: "/r", kind: unix.TMPFS_MAGIC}), "ok tmpfs")
}

func TestUnreachablePeersRemedy(t *testing.T) {
	for _, c := range []struct {
		unasked bool
		want    string
	}{{true, "give this host its certificate"}, {false, "if the daemon is not running on such a host"}} {
		found := unreachablePeers("the dates", map[string]peer{"host-b": {err: unix.ENOENT, unasked: c.unasked}})
		if len(found) != 1 || !strings.HasPrefix(found[0].Remedy, c.want) {
			t.Errorf("unreachablePeers(unasked %v) = %+v; want the advice to begin with %q", c.unasked, found, c.want)
		}
	}
}

func TestEvaluateConsole(t *testing.T) {
	getty := []devusers.Process{{ID: 12, Words: []string{"/sbin/agetty", "ttyS0"}}}
	expect(t, evaluateConsole(port{name: "/dev/ttyS0"}), "ok free")
	expect(t, evaluateConsole(port{name: "/dev/ttyS0", kernel: true, masked: true}), "ok free")
	expect(t, evaluateConsole(port{name: "/dev/ttyS0", kernel: true}),
		"warning login prompt on /dev/ttyS0 at each boot")
	expect(t, evaluateConsole(port{name: "/dev/ttyS0", kernel: true, usedBy: getty}),
		"warning used by agetty (process 12)")
	expect(t, evaluateConsole(port{name: "/dev/ttyS9", err: unix.EIO}), "warning cannot be used")
}

func TestEvaluateWatchdog(t *testing.T) {
	good := device.Description{
		Device:   "/dev/watchdog",
		Known:    true,
		Identity: "iTCO_wdt",
		Timeout:  30 * time.Second,
		Min:      4 * time.Second,
		Max:      613 * time.Second,
	}
	with := func(change func(*device.Description)) device.Description { d := good; change(&d); return d }
	ours, systemd := []devusers.Process{{
		ID:    7,
		Words: []string{"/usr/local/bin/bumpless", "watchdog-holder", "/run/x"},
	}, {ID: 8, Words: []string{"/usr/local/bin/bumpless", "run"}}}, []devusers.Process{{ID: 1, Words: []string{"/sbin/init"}}}
	for _, c := range []struct {
		name  string
		d     device.Description
		users []devusers.Process
		want  []string
	}{
		{"free", good, nil, []string{"ok iTCO_wdt"}},
		{"held by us", good, ours, []string{"ok iTCO_wdt"}},
		{"held by systemd", good, systemd, []string{"critical used by init (process 1)"}},
		{"disarms when closed", with(func(d *device.Description) { d.Disarms = errors.New("stops the countdown") }),
			nil, []string{"critical stops the countdown"}},
		{"too slow", with(func(d *device.Description) { d.Min = 10 * time.Second }), nil,
			[]string{"critical has a minimum timeout of 10s"}},
		{"too quick", with(func(d *device.Description) { d.Min, d.Max = 0, 2*time.Second }), nil,
			[]string{"warning has a maximum timeout of 2s"}},
		{"not known", device.Description{Device: "/dev/watchdog"}, nil, []string{"not-checked nowayout"}},
	} {
		t.Run(c.name, func(t *testing.T) { expect(t, evaluateWatchdog(c.d, 4*time.Second, c.users), c.want...) })
	}
}

func TestEvaluateMemoryAndKVM(t *testing.T) {
	expect(t, evaluateMemory(1024, 4096), "ok 1024 of 4096 MiB")
	expect(t, evaluateMemory(4000, 4096), "critical memory_for_guests_mib is 4000")
	expect(t, evaluateKVM(nil), "ok KVM")
	expect(t, evaluateKVM(fs.ErrNotExist), "critical KVM cannot be used")
}

func TestEvaluateCPUs(t *testing.T) {
	all := []int{0, 1, 2, 3}
	for _, c := range []struct {
		name   string
		guests []int
		cpus   cpus
		want   []string
	}{
		{"shared", nil, cpus{online: all, services: all}, []string{"ok share all 4"}},
		{"their own", []int{2, 3}, cpus{online: all, services: []int{0, 1}}, []string{"ok reserved for guests"}},
		{"not there", []int{3, 4}, cpus{online: all, services: all}, []string{"critical CPUs [4]"}},
		{"with services", []int{2, 3}, cpus{online: all, services: all},
			[]string{"warning services of this host run on the guests' CPUs [2 3]"}},
		{"none left", all, cpus{online: all, services: all}, []string{"warning names all CPUs"}},
	} {
		t.Run(c.name, func(t *testing.T) { expect(t, evaluateCPUs(c.guests, c.cpus), c.want...) })
	}
}

func TestEvaluateQEMUVersions(t *testing.T) {
	with := func(version string, machines ...string) vm.Capabilities {
		return vm.Capabilities{QEMUVersion: version, Machines: machines}
	}
	evaluate := func(here vm.Capabilities, b peer) []Finding {
		return evaluateVersions(here, []string{"pc-q35-10.0"}, map[string]peer{"b": b})
	}
	expect(t, evaluate(with("10.0.2"), peer{capabilities: with("10.0.2")}), "ok QEMU 10.0.2 here, and on b")
	expect(t, evaluate(with("10.0.2"), peer{capabilities: with("10.1.0")}),
		"warning QEMU is 10.0.2 here, and 10.1.0 on host b", "ok QEMU 10.0.2 here")
	expect(t, evaluate(with("10.0.2"), peer{capabilities: with("10.0.3", "pc-q35-10.0")}),
		"ok QEMU is 10.0.2 here, and 10.0.3 on host b, which has", "ok QEMU 10.0.2 here")
	expect(t, evaluate(with("10.0.2"), peer{unable: errors.New("no QEMU")}), "not-checked the QEMU of host b",
		"ok QEMU 10.0.2 here")
}

func TestEvaluateDisks(t *testing.T) {
	local := config.Disk{Path: "/d", Kind: config.DiskLocal, Format: config.FormatRaw, SizeMiB: 10}
	shared := config.Disk{Path: "/d", Kind: config.DiskShared, Format: config.FormatRaw}
	for _, c := range []struct {
		name string
		i    image
		want []string
	}{
		{"a local one", image{disk: local, sizeMiB: 10}, nil},
		{"a move makes it", image{disk: local, err: fs.ErrNotExist}, nil},
		{"the first start needs it", image{disk: local, err: fs.ErrNotExist, first: true},
			[]string{"warning does not exist"}},
		{"no room for a move", image{disk: local, room: errors.New("3 MiB are free")},
			[]string{"warning 3 MiB are free"}},
		{"another size", image{disk: local, sizeMiB: 9}, []string{"warning has 9 MiB"}},
		{"in use", image{disk: local, sizeMiB: 10, locked: true}, []string{"critical locked by another program"}},
		{"in use as a replica", image{disk: local, sizeMiB: 10, locked: true, replica: true}, nil},
		{"in use by the guest", image{disk: local, sizeMiB: 10, locked: true, here: true}, nil},
		{"in use by the guest on another host", image{disk: shared, locked: true}, nil},
		{"unreadable", image{disk: shared, err: fs.ErrPermission}, []string{"critical permission denied"}},
		{"no locks", image{disk: shared, lock: unix.ENOLCK}, []string{"critical no locks"}},
		{"no direct I/O", image{disk: shared, direct: unix.EINVAL}, []string{"critical no direct I/O"}},
	} {
		t.Run(c.name, func(t *testing.T) { expect(t, evaluateImage(c.i), c.want...) })
	}
}

func TestEvaluateBridge(t *testing.T) {
	good := bridge.State{Name: "br-bus", Exists: true, IsBridge: true, Up: true, GroupForwardMask: 0x4000,
		Ports: []bridge.Port{{Name: "eth2", Up: true, Carrier: true, State: driver.BridgePortStateForwarding}}}
	expect(t, evaluateBridge(good), "ok br-bus passes the guests' frames to eth2")
	expect(t, evaluateBridge(bridge.State{Name: "br-bus"}), "critical does not exist")
	bad := good
	bad.STP, bad.ForwardDelay, bad.GroupForwardMask, bad.Firewall.NotChecked = true, 15*time.Second, 0, "permission denied"
	expect(t, evaluateBridge(bad), "critical runs STP", "warning PTP", "not-checked the firewall")
}

func TestAlarmsAreOneFinding(t *testing.T) {
	s := api.Status{Host: "a", Alarms: []api.Alarm{
		api.NewAlarm(api.AlarmWatchdogWithheld, api.Subject{Host: "b"}, ""), api.NewAlarm(api.AlarmTest, api.Subject{}, ""),
	}}
	expect(t, evaluateAlarms(s))
	s.Alarms = append(s.Alarms, api.NewAlarm(api.AlarmHostUnreachable, api.Subject{Host: "c"}, ""))
	expect(t, evaluateAlarms(s), "warning host.unreachable c")
	s.Alarms = append(s.Alarms, api.NewAlarm(api.AlarmWatchdogWithheld, api.Subject{Host: "a"}, "not petted"))
	expect(t, evaluateAlarms(s), "critical host.unreachable c, host.watchdog-withheld a")
}

func TestEvaluateDaemonStatus(t *testing.T) {
	expect(t, evaluateStatus(config.Server, api.Status{Leader: "b", LeaseLeftS: 2}), "ok the leader is b")
	expect(t, evaluateStatus(config.Witness, api.Status{Leader: "b"}), "ok the leader is b")
	expect(t, evaluateStatus(config.Server, api.Status{}), "critical no leader", "critical may not run guests")
}

func TestEvaluateTiming(t *testing.T) {
	good := timing{
		governors: map[string][]int{"performance": {2, 3}},
		slowest:   wake{2, "C1"},
		clock:     "tsc",
		throttled: -1,
	}
	expect(t, evaluateTiming(good), "ok no known setting")
	expect(t,
		evaluateTiming(timing{
			governors: map[string][]int{"performance": {2}, "powersave": {3}},
			slowest:   wake{133, "C6"},
			siblings:  []int{6},
			clock:     "hpet",
			throttled: 950000,
			virtual:   true,
		}),
		"warning CPUs [3] is powersave", "warning C6, and need 133 µs", "warning CPUs [6] share cores",
		"warning clocksource is hpet", "warning 950000 µs", "warning virtual machine")
}

func TestReadTiming(t *testing.T) {
	root := t.TempDir()
	for path, text := range map[string]string{
		"sys/devices/system/cpu/cpu2/cpufreq/scaling_governor":            "schedutil\n",
		"sys/devices/system/cpu/cpu2/cpuidle/state0/latency":              "2\n",
		"sys/devices/system/cpu/cpu2/cpuidle/state1/latency":              "170\n",
		"sys/devices/system/cpu/cpu2/cpuidle/state1/name":                 "C6\n",
		"sys/devices/system/cpu/cpu2/cpuidle/state2/latency":              "900\n",
		"sys/devices/system/cpu/cpu2/cpuidle/state2/disable":              "1\n",
		"sys/devices/system/cpu/cpu2/topology/thread_siblings_list":       "2,6\n",
		"sys/devices/system/clocksource/clocksource0/current_clocksource": "tsc\n",
		"proc/sys/kernel/sched_rt_runtime_us":                             "-1\n",
	} {
		file := filepath.Join(root, path)
		if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	got, err := readTiming(root, []int{2})
	want := timing{
		governors: map[string][]int{"schedutil": {2}},
		slowest:   wake{170, "C6"},
		siblings:  []int{6},
		clock:     "tsc",
		throttled: -1,
	}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("readTiming() = %+v, %v; want %+v", got, err, want)
	}
}

func TestEvaluateWakeOnLAN(t *testing.T) {
	const mac = "52:54:00:00:0f:01"
	for _, c := range []struct {
		port fence.WakePort
		err  error
		want string
	}{
		{fence.WakePort{}, os.ErrNotExist, "warning no port of this host has the address " + mac},
		{
			fence.WakePort{Name: "eth0"},
			errors.New("not permitted"),
			"not-checked whether a magic packet wakes this host",
		},
		{fence.WakePort{Name: "eth0"}, nil, "not-checked whether a magic packet wakes this host"},
		{fence.WakePort{Name: "eth0", Known: true}, nil, "warning port eth0 does not listen for magic packets"},
		{fence.WakePort{Name: "eth0", Known: true, Armed: true}, nil, "ok port eth0 wakes this host"},
	} {
		expect(t, []Finding{evaluateWake(mac, c.port, c.err)}, c.want)
	}
}

func TestWhatAHostLacksForAGuestIsCritical(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("PATH", dir)
	if err := os.WriteFile(dir+"/empty", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	expect(t, evaluateMissing(vm.Spec{}, new(vm.Store).Missing))
	g := config.Guest{Name: "hmi", TPM: true, Kernel: dir + "/empty", Initrd: dir + "/none", Disks: []config.Disk{
		{Kind: config.DiskLocal, Path: dir + "/huge", SizeMiB: 1 << 40},
		{Kind: config.DiskShared, Path: dir + "/shared"},
		{Kind: config.DiskShared, Path: "rbd:vms/scada"},
	}}
	expect(t, evaluateMissing(vm.SpecOf(config.Site{}, config.Host{}, g), new(qemu.Runner).Missing),
		"critical the file is empty", "critical no such file", "critical package swtpm", "critical package qemu-utils",
		"critical MiB are free", "critical mount its storage", "critical qemu.binary", "critical disk rbd:vms/scada")
}
