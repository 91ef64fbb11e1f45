package qemu

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"bumpless/appliance/host/rbd"
	"bumpless/appliance/vm"
)

// stand is a process that looks like a copy of main1 and does nothing.
func (r *Runner) stand(t *testing.T, epoch uint64) (ended <-chan struct{}) {
	t.Helper()
	dir := r.Dir("main1", epoch)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("sh", "-c", "read forever", "sh", "socket,id=qmp,path="+filepath.Join(dir, vm.DaemonSocket)+",server=on")
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	awaitCommandLine(t, cmd.Process.Pid)
	done := make(chan struct{})
	go func() {
		_ = cmd.Wait() // killed: the status says only that
		close(done)
	}()
	t.Cleanup(func() {
		in.Close()
		<-done
	})
	return done
}

// awaitCommandLine of a process by which Find knows it: for a moment after the program was started the
// kernel shows none.
func awaitCommandLine(t *testing.T, pid int) {
	t.Helper()
	for end := time.Now().Add(10 * time.Second); time.Now().Before(end); time.Sleep(time.Millisecond) {
		if line, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)); err != nil || len(line) > 0 {
			return
		}
	}
	t.Fatalf("process %d has no command line", pid)
}

// Ceph would keep the image from the guest's next host for half a minute.
func TestAGuestWithADiskInCephMayCloseItBeforeItIsKilled(t *testing.T) {
	r := &Runner{Store: vm.Store{RunDir: t.TempDir(), Specs: map[string]vm.Spec{"main1": {Disks: []vm.Disk{{Ceph: &rbd.Image{}}}}}}}
	for epoch, c := range []struct {
		on, left string
		atLeast  time.Duration
	}{
		{`trap 'echo closed >$0; exit' TERM`, "closed\n", 0},
		{`trap 'echo asked >$0' TERM`, "asked\n", closeWait},
	} {
		note := filepath.Join(t.TempDir(), "note")
		dir := r.Dir("main1", uint64(epoch))
		if err := os.MkdirAll(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		cmd := exec.Command("sh", "-c", c.on+"; echo ready; while :; do sleep 0.02; done", note, "socket,id=qmp,path="+filepath.Join(dir, vm.DaemonSocket)+",server=on")
		out, err := cmd.StdoutPipe()
		if err != nil {
			t.Fatal(err)
		}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		if _, err := out.Read(make([]byte, 6)); err != nil { // the trap is set
			t.Fatal(err)
		}
		began := time.Now()
		if _, err := r.Kill(t.Context(), "main1", uint64(epoch)); err != nil {
			t.Errorf("Kill() = %v", err)
		}
		took := time.Since(began)
		_ = cmd.Wait() // killed
		if b, _ := os.ReadFile(note); string(b) != c.left || took < c.atLeast {
			t.Errorf("Kill() of %q returned after %v, the copy said %q; want %q, and %v at least", c.on, took, b, c.left, c.atLeast)
		}
	}
}

// A copy that could not be looked at, for want of descriptors, was none, and its guest was
// started a second time.
func TestAProcessThatCannotBeLookedAtIsNoMissingCopy(t *testing.T) {
	r := &Runner{Store: vm.Store{RunDir: t.TempDir()}, proc: t.TempDir()}
	for _, pid := range []string{"7", "8"} { // 7 has ended
		if err := os.Mkdir(filepath.Join(r.proc, pid), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	if copies, err := r.Find(); err != nil || len(copies) != 0 {
		t.Errorf("Find() = %v, %v; want none, of processes that have ended", copies, err)
	}
	if err := os.Mkdir(filepath.Join(r.proc, "8", "cmdline"), 0o700); err != nil { // reading it fails
		t.Fatal(err)
	}
	if copies, err := r.Find(); err == nil {
		t.Errorf("Find() = %v; want an error", copies)
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	self := &Runner{Store: vm.Store{RunDir: r.RunDir}, proc: r.proc}
	if err := os.MkdirAll(filepath.Join(r.proc, strconv.Itoa(os.Getpid()), "cmdline"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := self.end(ctx, vm.Instance{Guest: "main1", Epoch: 1, PID: os.Getpid()}); err == nil {
		t.Error("end() of what cannot be looked at = nil; want an error")
	}
}

func TestKillEndsCopiesUpToAnEpochAndNoOther(t *testing.T) {
	r := &Runner{Store: vm.Store{RunDir: t.TempDir()}}
	first, second := r.stand(t, 1), r.stand(t, 2)
	copies, err := r.Find()
	if err != nil || len(copies) != 2 {
		t.Fatalf("Find() = %v, %v; want two copies", copies, err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if _, err := r.Kill(ctx, "main1", 1); err != nil {
		t.Fatal(err)
	}
	select {
	case <-first:
	case <-ctx.Done():
		t.Fatal("Kill() returned and the copy lives")
	}
	select {
	case <-second:
		t.Fatal("a copy with a higher epoch was killed")
	default:
	}
	copies, err = r.Find()
	if err != nil || len(copies) != 1 || copies[0].Epoch != 2 {
		t.Errorf("Find() = %v, %v; want the copy of epoch 2", copies, err)
	}
	if _, err := os.Stat(r.Dir("main1", 1)); !os.IsNotExist(err) {
		t.Errorf("the dead copy's directory is still there: %v", err)
	}
}

func TestACopyIsIncomingUntilItRan(t *testing.T) {
	r := &Runner{Store: vm.Store{RunDir: t.TempDir()}}
	r.stand(t, 5)
	if err := os.WriteFile(filepath.Join(r.Dir("main1", 5), vm.IncomingFlag), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	incoming := func() bool {
		copies, err := r.Find()
		if err != nil || len(copies) != 1 {
			t.Fatalf("Find() = %v, %v; want one copy", copies, err)
		}
		return copies[0].Incoming
	}
	if !incoming() {
		t.Error("Incoming = false; want true before it ran")
	}
	for range 2 { // the second time nothing is left to be done
		if err := r.MarkRan("main1", 5); err != nil {
			t.Fatal(err)
		}
	}
	if incoming() {
		t.Error("Incoming = true; want false after it ran")
	}
}
