package main

import (
	"slices"
	"strings"
	"time"
)

// tier is the make target (test, test-long or bench) that runs a group of tests.
type tier string

const (
	short tier = "test"
	long  tier = "test-long"
	bench tier = "bench"
)

// part is a group of tests, or a script, that a user can select with the make variable ONLY.
type part struct {
	name     string
	tier     tier
	optional bool   // runs only if the make variable ONLY names it
	about    string // for `make help`
	needs    string // make targets to build first

	// script runs in the repository's root. Variables of the make command are in its environment, and so are
	// PART (the name), SHARD and SHARDS.
	script string

	// shards is the number of parts into which shardsOf splits this one, so that none exceeds partLimit.
	shards int
	shard  int    // from 0; set by shardsOf
	group  string // the name without the shard's number; set by shardsOf

	match   func(test) bool
	timeout time.Duration // for the tests of one package; default partLimit
	tags    string
	flags   []string // of the test binaries
	env     []string
}

// partLimit is the longest time that a part of `make test` or `make test-long` may run.
const partLimit = 25 * time.Minute

// Names of the test groups for which the functions assign and owner have special rules.
const (
	speedPart     = "speed"      // also repeats the tests of `make test`
	restPart      = "other"      // has the tests that no part matches
	knownBugsPart = "known-bugs" // has the tests with the build tag knownbugs, and no others
)

const (
	testbed     = "appliance/testbed/"
	speedChecks = "BUMPLESS_SPEED_CHECKS=1" // see e2e.SpeedChecks
)

// mainPaths are the tests on real QEMU that `make test` runs. Each one boots a guest.
var mainPaths = []string{
	"TestE2ETheTutorialWorks",
	"TestE2EADrainedHostsGuestMovesWithinItsBudget",
	"TestE2EAMoveWhoseLinkStallsIsRolledBackWithinItsBudget",
	"TestE2EFailoverWaitsForTheFailoverDelay",
	"TestE2EAReplicatedDiskKeepsAcknowledgedWritesInAFailover",
	"TestE2EAFailingHostIsEvacuatedFromAWarmStandby",
	"TestE2EAGuestImportedFromLibvirtBootsAndMovesWithItsLocalDisks",
}

func in(dir string) func(test) bool { return func(t test) bool { return t.dir == dir } }

// isDiskTest reports whether t is a test of the disk lab that `make test` runs.
func isDiskTest(t test) bool {
	return t.dir == testbed+"e2e/storage" && !strings.HasPrefix(t.name, "TestE2ELong")
}

func named(names ...string) func(test) bool {
	return func(t test) bool { return slices.Contains(names, t.name) }
}

// program returns a script that builds and runs a program of testbed/cmd. `go run` would not pass signals on.
func program(name, flags string) string {
	return "go build -o out/" + name + ".bin ./" + testbed + "cmd/" + name + "; exec out/" + name + ".bin " + flags
}

// parts lists all groups of tests in the sequence in which they run. A test belongs to the first group that matches it.
var parts = []part{
	{
		name:  "fake",
		tier:  short,
		about: "whole sites with the fake QEMU",
		needs: "deps",
		match: func(t test) bool {
			return t.dir == testbed+"e2e/fake" && !strings.HasPrefix(t.name, "TestSpeed") &&
				!strings.HasPrefix(t.name, "TestE2ELong")
		},
	},
	{
		name:  "web",
		tier:  short,
		about: "the web page in Chromium",
		needs: "deps",
		match: func(t test) bool {
			return t.dir == testbed+"e2e/web" && !strings.HasPrefix(t.name, "TestE2ELong")
		},
	},
	{
		// These tests run apart from the group "disks", whose many daemons would leave a booted guest no CPU time.
		name:  "booted-disks",
		tier:  long,
		about: "disk faults under a booted guest",
		needs: "guest",
		match: func(t test) bool { return isDiskTest(t) && strings.Contains(t.name, "Booted") },
	},
	{
		name:  "disks",
		tier:  short,
		about: "full, slow, old and lost disks on real QEMU",
		needs: "guest",
		match: isDiskTest,
	},
	{
		name:  "main-paths",
		tier:  short,
		about: "boot, move, roll-back, drain, failover, replicated disk, standby and import on real QEMU",
		needs: "guest",
		match: named(mainPaths...),
	},
	{
		name:  "fake-xen",
		tier:  short,
		about: "a move, a roll-back and a failover with the fake xl",
		needs: "deps",
		match: named("TestE2EXenDaemonsMoveAndRestoreAGuest"),
	},
	{
		name:     "devices",
		tier:     bench,
		optional: true,
		about:    "stop, blackout and memory of a guest with all common devices (3 min)",
		needs:    "guest",
		match:    named("TestE2ELongWhatDevicesCost"),
		timeout:  20 * time.Minute,
		env:      []string{speedChecks},
	},
	{
		name:     "storage",
		tier:     bench,
		optional: true,
		about:    "bytes sent for a move and a resync of a 20 GiB disk, and write latency (6 min; needs 45 GiB)",
		needs:    "deps",
		match:    named("TestE2ELongWhatReplicationCosts"),
		timeout:  time.Hour,
		env:      []string{speedChecks},
	},
	{
		name:     "xen-policies",
		tier:     bench,
		optional: true,
		about:    "each policy and `xl migrate` on emulated Xen hosts (35 min); POLICIES, ROUNDS, MBIT",
		needs:    "deps",
		match:    named("TestE2ELongXenPoliciesBesideXL"),
		timeout:  time.Hour,
	},
	{
		name:   speedPart,
		tier:   long,
		shards: 3,
		about:  "the tests of `make test` with exact time limits, and TestSpeed*; needs an idle machine",
		needs:  "guest",
		match:  func(t test) bool { return strings.HasPrefix(t.name, "TestSpeed") },
		env:    []string{speedChecks, "STARVED_S=60"},
	},
	{
		name:   "qemu",
		tier:   long,
		shards: 4,
		about:  "all other tests on real QEMU, with exact time limits",
		needs:  "other-qemu",
		match:  func(t test) bool { return t.dir == testbed+"e2e/qemu" || t.dir == testbed+"e2e/web" },
		env:    []string{speedChecks},
	},
	{
		name:  "relay",
		tier:  long,
		about: "migrations of libvirt and Proxmox through a pair of relays",
		needs: "guest",
		match: in(testbed + "cmd/bench-wan"),
	},
	{
		name:  "debian",
		tier:  long,
		about: "guests have priority over other programs on an emulated Debian",
		needs: "debian-disk",
		match: in("appliance/host/cgroup"),
	},
	{
		name:  "package",
		tier:  long,
		about: "the Debian package: built twice, then installed, upgraded and purged on an emulated Debian",
		needs: "debian-disk",
		match: in("appliance/release"),
	},
	{
		name:  "ceph",
		tier:  long,
		about: "a move and a failover with a disk in Ceph (installs 70 MB)",
		needs: "guest ceph-deps",
		match: in(testbed + "ceph"),
	},
	{
		name:   restPart,
		tier:   long,
		shards: 2,
		about:  "all tests of no other part: systemd, the fault harness, killed Xen migrators",
		needs:  "guest",
		env:    []string{speedChecks},
	},
	{
		name:   "xen",
		tier:   long,
		shards: 2,
		about:  "emulated Xen hosts (fetches 150 MB)",
		needs:  "deps",
		match:  in(testbed + "e2e/xen"),
	},
	{
		name:   "image",
		tier:   long,
		shards: 5,
		about:  "the appliance image under emulation: set-up, updates, damage",
		needs:  "guest test-images",
		match:  in(testbed + "e2e/image"),
		flags:  []string{"-test.parallel=2"},
	},
	{
		name:     knownBugsPart,
		tier:     long,
		optional: true,
		about:    "tests of open bugs, which are expected to fail",
		needs:    "guest",
		match:    func(test) bool { return true },
		tags:     "knownbugs",
	},
	{
		name:     "move-faults",
		tier:     long,
		optional: true,
		shards:   2,
		about:    "COUNT=200 moves of a real guest, half of them with a fault; SEED, FLAGS=-quick",
		needs:    "guest build",
		script:   program("move-faults", "-count "+share(200)+" $FLAGS"),
	},
	{
		name:     "standby-faults",
		tier:     long,
		optional: true,
		shards:   2,
		about:    "COUNT=100 moves from a warm standby with real daemons, half of them with a fault; SEED, CASES=REGEXP",
		needs:    "guest build",
		script: "go build -tags faults -o out/bumpless-faults ./appliance; " +
			program("standby", "-binary out/bumpless-faults -faults "+share(100)+` -only "$CASES" $FLAGS`),
	},
	{
		name:     "site-faults",
		tier:     long,
		optional: true,
		about:    "COUNT=100 faults of hosts, daemons, LANs and disks on SITES=4 sites (10 min); SEED, FLAGS=-real",
		needs:    "guest build",
		script: "go build -o out/fake-qemu ./" + testbed + "fake/qemu; " +
			"go build -o out/site-faults.bin ./" + testbed + "cmd/site-faults; " +
			"seq ${SITES:-4} | xargs -P0 -I% out/site-faults.bin -site % -sites ${SITES:-4} -out out/site-faults/% " +
			"-count ${COUNT:-100} -seed ${SEED:-1} $FLAGS",
	},
	{
		name:     "disk-faults",
		tier:     long,
		optional: true,
		shards:   2,
		about:    "COUNT=100 faults while a guest writes to a replicated disk (root); SEED, CASES=REGEXP",
		needs:    "guest build",
		script:   program("disk-faults", "-count "+share(100)+` -only "$CASES" $FLAGS`),
	},
	{
		name:     "update-faults",
		tier:     long,
		optional: true,
		about:    "COUNT=100 power cuts during an update, BOOTS=3 of them booted; SEED",
		needs:    "test-images",
		script: program("update-faults",
			"-bundle out/image/next/bumpless-$VERSION.next.bundle -count ${COUNT:-100} -boots ${BOOTS:-3} -seed "+
				"${SEED:-1}"),
	},
	{
		name:     "mutants",
		tier:     long,
		optional: true,
		shards:   24,
		about:    "how many of SEEDS=20000 simulator seeds find each deliberate bug in ha/; CASES=REGEXP, FLAGS=-json",
		script: "go build -o out/mutants.bin ./ha/sim/mutants; " +
			`exec out/mutants.bin -shard $SHARD -shards $SHARDS -only "$CASES" -seeds ${SEEDS:-20000} $FLAGS`,
	},
	{
		name:   "quick",
		tier:   bench,
		about:  "a few loads, links and methods, Bumpless and QEMU's own (5 min): out/bench",
		needs:  "guest build",
		script: program("bench-migrate", `-out out/bench -quick -only "$CASES" -resume=${RESUME:-0} $FLAGS`),
	},
	{
		name:     "frontends",
		tier:     bench,
		optional: true,
		about:    "the blackout of moves with and without clients and floods on the front ends (5 min)",
		needs:    "story",
		script:   "exec out/story -out out -binary out/bumpless -cache out/cache -only frontends,load",
	},
	{
		name:     "migrate",
		tier:     bench,
		optional: true,
		about:    "every load, link and method (hours); CASES=LOADS/LINKS/METHODS, RESUME=1",
		needs:    "guest-userland build",
		script:   program("bench-migrate", `-out out/bench -only "$CASES" -resume=${RESUME:-0} $FLAGS`),
	},
	{
		name:     "standby",
		tier:     bench,
		optional: true,
		about:    "evacuation of guests of SIZES=1024,4096,8192 MiB, and a standby's cost over MINUTES=60; CASES=REGEXP",
		needs:    "guest build",
		script:   program("standby", `-sizes ${SIZES:-1024,4096,8192} -minutes ${MINUTES:-60} -only "$CASES" $FLAGS`),
	},
	{
		name:     "wan",
		tier:     bench,
		optional: true,
		about:    "QEMU's migration over long lines with and without relays (hours); CASES, COUNT=3, MINUTES, RESUME=1",
		needs:    "guest build",
		script: program("bench-wan",
			`-out out/relay -only "$CASES" -count ${COUNT:-3} -limit ${MINUTES:-0}m -resume=${RESUME:-0}`),
	},
}
