package compattest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"bumpless/appliance/vm"
	"bumpless/appliance/vm/compat"
	"bumpless/appliance/vm/qemu"
)

// Moves is the number of successful moves in each direction that a compatibility record requires.
const Moves = 3

// Options configures a compatibility test.
type Options struct {
	// Installed is the path of this host's QEMU program. Other is the path of the second QEMU program, or of a
	// Debian package (.deb) that contains it.
	Installed, Other string
	Machine          string // versioned machine type
	Accel            string // kvm or tcg
	Kernel           Kernel
	// Dir is a working directory that Run creates and removes. It must be on a disk, because QEMU uses direct I/O.
	Dir string
	// Moves is the number of moves in each direction.
	Moves int
	// Release is the Bumpless release to store in the records.
	Release string
	// Progress is called with a description of each step.
	Progress func(string)
}

// trial is the state of a running compatibility test.
type trial struct {
	Options
	sides [2]side
	// at is the index of the QEMU version that currently runs the test guest. epoch identifies the guest's instance,
	// and is 0 if there is none.
	at    int
	epoch uint64
	end   func() // stops echoing the test guest's network frames
}

// side is one of the two QEMU versions under test.
type side struct {
	runner  *qemu.Runner
	version string
}

// direction holds the results of the test moves from one of the two QEMU versions to the other.
type direction struct {
	compat.Record
	from int
	err  error // why a move or the guest's start failed
}

// Run moves a test guest back and forth between two QEMU versions. It returns a record for each direction that was
// tested, and an error that joins all failures.
func Run(ctx context.Context, o Options) (records []compat.Record, err error) {
	if os.Geteuid() != 0 {
		return nil, errors.New(
			"test moves between two QEMU versions: run it as root, because it creates network interfaces")
	}
	t := &trial{Options: o, end: func() {}}
	unlock, err := lockDir(o.Dir)
	if err != nil {
		return nil, err
	}
	defer unlock()
	if err := t.prepare(ctx); err != nil {
		return nil, fmt.Errorf("test moves between two QEMU versions: %w", err)
	}
	defer t.clear()
	t.clear() // remove instances left by an earlier test that was killed
	if err := makeDisks(t.sides[0].runner.Specs[name].Disks); err != nil {
		return nil, err
	}
	return t.run(ctx)
}

// lockDir creates and locks the working directory, so that only one test runs at a time. unlock removes it.
func lockDir(dir string) (unlock func(), err error) {
	if err := os.MkdirAll(dir, 0o711); err != nil {
		return nil, fmt.Errorf("create the test directory: %w", err)
	}
	f, err := os.Open(dir)
	if err != nil {
		return nil, fmt.Errorf("open the test directory: %w", err)
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		f.Close()
		return nil, fmt.Errorf("lock %s: %w: is another test running on this host?", dir, err)
	}
	return func() { _ = os.RemoveAll(dir); f.Close() }, nil
}

// prepare sets up both QEMU versions and the guest's initramfs. It rejects versions that cannot be tested together.
func (t *trial) prepare(ctx context.Context) error {
	s := spec(t.Options, filepath.Join(t.Dir, "initrd"))
	other, err := unpack(ctx, t.Other, filepath.Join(t.Dir, "other"))
	if err != nil {
		return err
	}
	for i, program := range []string{t.Installed, other} {
		r := &qemu.Runner{
			Store:     vm.Store{RunDir: t.Dir, Specs: map[string]vm.Spec{name: s}},
			Binary:    program,
			Unplugged: func(string, error) {},
		}
		if i == 1 {
			r.DataDirs = dataDirs(ctx, t.Installed)
		}
		can, err := r.Probe(ctx)
		if err != nil {
			return err
		}
		if need := 2 * s.NeedMiB(); can.FreeMiB < need {
			return fmt.Errorf("two test guests need %d MiB, %d MiB are free: drain this host first", need, can.FreeMiB)
		}
		if !slices.Contains(can.Machines, t.Machine) {
			return fmt.Errorf("QEMU %s (%s) has no machine type %s", can.QEMUVersion, program, t.Machine)
		}
		t.sides[i] = side{r, can.QEMUVersion}
	}
	a, b := t.sides[0].version, t.sides[1].version
	switch {
	case !compat.Versioned(t.Machine):
		return fmt.Errorf(
			"machine type %s has no version, so it can differ between QEMU versions: use a type such as pc-q35-10.0",
			t.Machine)
	case a == b:
		return fmt.Errorf("both programs are QEMU %s: guests can move between them without a test", a)
	case !compat.Comparable(a, b):
		return fmt.Errorf(
			"QEMU %s and %s are not point releases of one version: a running guest cannot move between them", a, b)
	}
	t.Progress("pack the test guest")
	return makeInitramfs(t.Kernel, s.Initrd)
}

// run alternates moves in the two directions until each direction is complete or has failed.
func (t *trial) run(ctx context.Context) (records []compat.Record, err error) {
	var directions [2]*direction
	for from := range directions {
		pair := compat.Pair{
			From:    t.sides[from].version,
			To:      t.sides[1-from].version,
			Machine: t.Machine,
			Accel:   t.Accel,
		}
		directions[from] = &direction{Record: compat.Record{Pair: pair, Release: t.Release}, from: from}
	}
	for d := t.next(directions); d != nil; d = t.next(directions) {
		t.try(ctx, d)
		if ctx.Err() != nil {
			return nil, fmt.Errorf("the test was interrupted: %w", context.Cause(ctx))
		}
		if d.err != nil {
			t.Progress("FAILED: " + d.err.Error())
			t.clear()
		}
	}
	for _, d := range directions {
		err = errors.Join(err, d.err)
		if d.At = time.Now().UTC().Truncate(time.Second); d.Moves == t.Moves || d.Failed != "" {
			records = append(records, d.Record)
		}
	}
	return records, err
}

// next returns the direction (from one QEMU version to the other) of the next test move, or nil if the test is
// complete. It prefers the direction that starts at the QEMU that runs the guest now.
func (t *trial) next(directions [2]*direction) *direction {
	for _, i := range []int{t.at, 1 - t.at} {
		if d := directions[i]; d.err == nil && d.Moves < t.Moves {
			return d
		}
	}
	return nil
}

// try performs one test move, and first starts a guest under the source QEMU if none runs there. If that start fails,
// the two QEMU versions are not recorded as incompatible.
func (t *trial) try(ctx context.Context, d *direction) {
	if t.epoch == 0 || t.at != d.from {
		t.clear()
		t.Progress(fmt.Sprintf("start a guest under QEMU %s", d.From))
		if err := t.start(ctx, d.from); err != nil {
			d.err = fmt.Errorf("start a guest of machine type %s under QEMU %s: %w", t.Machine, d.From, err)
			return
		}
	}
	t.Progress(fmt.Sprintf("move %d of %d from QEMU %s to %s", d.Moves+1, t.Moves, d.From, d.To))
	if err := t.move(ctx); err != nil {
		d.err = fmt.Errorf("test move %d with machine type %s from QEMU %s to %s: %w",
			d.Moves+1, t.Machine, d.From, d.To, err)
		text := strings.Join(strings.Fields(err.Error()), " ") // collapse to one line
		d.Failed = strings.ToValidUTF8(text[:min(len(text), maxText)], "")
		return
	}
	d.Moves++
}

// maxText is the maximum length of the failure text that a test stores in a record, in bytes.
const maxText = 300

// start starts the test guest under the given one of the two QEMU versions, and waits until it has booted.
func (t *trial) start(ctx context.Context, at int) error {
	r := t.sides[at].runner
	if err := r.Start(ctx, name, 1, false); err != nil {
		return err
	}
	t.at, t.epoch = at, 1
	if err := t.connect(); err != nil {
		return err
	}
	if err := proveHealthy(ctx, r.AgentSocket(name, 1), bootTimeout); err != nil {
		return fmt.Errorf("%w%s", err, t.serialTail())
	}
	return nil
}

// connect starts echoing the frames that the running test guest sends, which its network self-check expects.
func (t *trial) connect() (err error) {
	t.end()
	t.end = func() {}
	end, err := echo(t.sides[t.at].runner.Tap(name, t.epoch, 0))
	if err == nil {
		t.end = end
	}
	return err
}

// clearTimeout is the timeout for killing both instances of the test guest.
const clearTimeout = 10 * time.Second

// clear kills all instances of the test guest, even if the test was cancelled.
func (t *trial) clear() {
	t.end()
	t.end, t.epoch = func() {}, 0
	ctx, cancel := context.WithTimeout(context.Background(), clearTimeout)
	defer cancel()
	// this also kills the instances under the other QEMU version
	if _, err := t.sides[0].runner.Kill(ctx, name, ^uint64(0)); err != nil {
		t.Progress("could not stop a test guest: " + err.Error())
	}
}
