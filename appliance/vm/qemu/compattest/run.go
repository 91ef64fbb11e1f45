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

// Moves in each direction that are enough for a record.
const Moves = 3

// Options of a trial.
type Options struct {
	// Installed is the program of this host's QEMU, Other that of the other one, or Debian's package
	// (.deb) that has it.
	Installed, Other string
	Machine          string // type, with its version
	Accel            string // kvm or tcg
	Kernel           Kernel
	// Dir is made for the trial, and removed: on a disk, since QEMU opens images past the cache.
	Dir string
	// Moves in each direction.
	Moves int
	// Release of this program, for the records.
	Release string
	// Progress is told each step.
	Progress func(string)
}

// trial that goes on.
type trial struct {
	Options
	sides [2]side
	// The guest runs at this side with this epoch; 0: there is none.
	at    int
	epoch uint64
	end   func() // of the echo at its port
}

// side is one of the QEMUs.
type side struct {
	runner  *qemu.Runner
	version string
}

// direction of moves, with what came of them.
type direction struct {
	compat.Record
	from int
	err  error // of the move that failed, or of the guest's start
}

// Run moves a guest to and fro, and returns a record of each direction that was tried. The error has
// what failed.
func Run(ctx context.Context, o Options) (records []compat.Record, err error) {
	if os.Geteuid() != 0 {
		return nil, errors.New("try moves between two QEMUs: run it as root, it makes network ports")
	}
	t := &trial{Options: o, end: func() {}}
	unlock, err := lockDir(o.Dir)
	if err != nil {
		return nil, err
	}
	defer unlock()
	if err := t.prepare(ctx); err != nil {
		return nil, fmt.Errorf("try moves between two QEMUs: %w", err)
	}
	defer t.clear()
	t.clear() // what a trial left whose process was killed
	if err := makeDisks(t.sides[0].runner.Specs[name].Disks); err != nil {
		return nil, err
	}
	return t.run(ctx)
}

// lockDir makes the trial's folder, which only one has at a time.
func lockDir(dir string) (unlock func(), err error) {
	if err := os.MkdirAll(dir, 0o711); err != nil {
		return nil, fmt.Errorf("make the trial's folder: %w", err)
	}
	f, err := os.Open(dir)
	if err != nil {
		return nil, fmt.Errorf("open the trial's folder: %w", err)
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		f.Close()
		return nil, fmt.Errorf("lock %s: %w: does another trial run on this host?", dir, err)
	}
	return func() { _ = os.RemoveAll(dir); f.Close() }, nil
}

// prepare both sides, and refuse what cannot be compared.
func (t *trial) prepare(ctx context.Context) error {
	s := spec(t.Options, filepath.Join(t.Dir, "initrd"))
	other, err := unpack(ctx, t.Other, filepath.Join(t.Dir, "other"))
	if err != nil {
		return err
	}
	for i, program := range []string{t.Installed, other} {
		r := &qemu.Runner{Store: vm.Store{RunDir: t.Dir, Specs: map[string]vm.Spec{name: s}}, Binary: program, Unplugged: func(string, error) {}}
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
		return fmt.Errorf("machine type %s has no version, and may be another machine under another QEMU: name one such as pc-q35-10.0", t.Machine)
	case a == b:
		return fmt.Errorf("both are QEMU %s: guests move between them as it is", a)
	case !compat.Comparable(a, b):
		return fmt.Errorf("QEMU %s and %s are no point releases of one version: a running guest does not move between them", a, b)
	}
	t.Progress("pack the test guest")
	return makeInitramfs(t.Kernel, s.Initrd)
}

// run the moves of both directions in turn, as long as they go well.
func (t *trial) run(ctx context.Context) (records []compat.Record, err error) {
	var directions [2]*direction
	for from := range directions {
		pair := compat.Pair{From: t.sides[from].version, To: t.sides[1-from].version, Machine: t.Machine, Accel: t.Accel}
		directions[from] = &direction{Record: compat.Record{Pair: pair, Release: t.Release}, from: from}
	}
	for d := t.next(directions); d != nil; d = t.next(directions) {
		t.try(ctx, d)
		if ctx.Err() != nil {
			return nil, fmt.Errorf("the trial was ended: %w", context.Cause(ctx))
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

// next direction to try, that from where the guest runs first; nil when nothing is left.
func (t *trial) next(directions [2]*direction) *direction {
	for _, i := range []int{t.at, 1 - t.at} {
		if d := directions[i]; d.err == nil && d.Moves < t.Moves {
			return d
		}
	}
	return nil
}

// try one move, of a new guest if there is none at the source. That one does not start says nothing
// of the pair.
func (t *trial) try(ctx context.Context, d *direction) {
	if t.epoch == 0 || t.at != d.from {
		t.clear()
		t.Progress(fmt.Sprintf("start a guest under QEMU %s", d.From))
		if err := t.start(ctx, d.from); err != nil {
			d.err = fmt.Errorf("start a %s under QEMU %s: %w", t.Machine, d.From, err)
			return
		}
	}
	t.Progress(fmt.Sprintf("move %d of %d from QEMU %s to %s", d.Moves+1, t.Moves, d.From, d.To))
	if err := t.move(ctx); err != nil {
		d.err = fmt.Errorf("move %d of a %s from QEMU %s to %s: %w", d.Moves+1, t.Machine, d.From, d.To, err)
		text := strings.Join(strings.Fields(err.Error()), " ") // a line
		d.Failed = strings.ToValidUTF8(text[:min(len(text), maxText)], "")
		return
	}
	d.Moves++
}

// maxText of a failure in a record, in bytes.
const maxText = 300

// start a guest at a side, and wait until it has booted.
func (t *trial) start(ctx context.Context, at int) error {
	r := t.sides[at].runner
	if err := r.Start(ctx, name, 1, false); err != nil {
		return err
	}
	t.at, t.epoch = at, 1
	if err := t.connect(); err != nil {
		return err
	}
	if err := proveHealthy(ctx, r.AgentSocket(name, 1), bootWait); err != nil {
		return fmt.Errorf("%w%s", err, t.lastWords())
	}
	return nil
}

// connect the network port of the copy that runs to an echo.
func (t *trial) connect() (err error) {
	t.end()
	t.end = func() {}
	end, err := echo(t.sides[t.at].runner.Tap(name, t.epoch, 0))
	if err == nil {
		t.end = end
	}
	return err
}

// clearWait is for both copies to be gone.
const clearWait = 10 * time.Second

// clear ends all copies, also when the trial was interrupted.
func (t *trial) clear() {
	t.end()
	t.end, t.epoch = func() {}, 0
	ctx, cancel := context.WithTimeout(context.Background(), clearWait)
	defer cancel()
	if _, err := t.sides[0].runner.Kill(ctx, name, ^uint64(0)); err != nil { // it finds those of both
		t.Progress("a test guest is left: " + err.Error())
	}
}
