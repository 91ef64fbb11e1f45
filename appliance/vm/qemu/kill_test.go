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

// fakeInstance starts an idle process whose command line makes Find treat it as an instance of main1.
func (r *Runner) fakeInstance(t *testing.T, epoch uint64) (ended <-chan struct{}) {
	t.Helper()
	dir := r.Dir("main1", epoch)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("sh", "-c",
		"read forever", "sh", "socket,id=qmp,path="+filepath.Join(dir, vm.DaemonSocket)+",server=on")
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
		_ = cmd.Wait() // the exit status only reflects the kill
		close(done)
	}()
	t.Cleanup(func() {
		in.Close()
		<-done
	})
	return done
}

// awaitCommandLine waits until /proc shows the command line of a process, which is briefly empty after exec.
func awaitCommandLine(t *testing.T, pid int) {
	t.Helper()
	for end := time.Now().Add(10 * time.Second); time.Now().Before(end); time.Sleep(time.Millisecond) {
		if line, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)); err != nil || len(line) > 0 {
			return
		}
	}
	t.Fatalf("process %d has no command line", pid)
}

// A QEMU with a Ceph disk must get time to close it. If it were killed at once, Ceph would keep the image locked for 30
// s, and the guest's next host could not write to it.
func TestKillLetsCephDisksClose(t *testing.T) {
	r := &Runner{Store: vm.Store{
		RunDir: t.TempDir(),
		Specs:  map[string]vm.Spec{"main1": {Disks: []vm.Disk{{Ceph: &rbd.Image{}}}}},
	}}
	for epoch, c := range []struct {
		on, left string
		atLeast  time.Duration
	}{
		{`trap 'echo closed >$0; exit' TERM`, "closed\n", 0},
		{`trap 'echo asked >$0' TERM`, "asked\n", cephCloseTimeout},
	} {
		note := filepath.Join(t.TempDir(), "note")
		dir := r.Dir("main1", uint64(epoch))
		if err := os.MkdirAll(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		cmd := exec.Command("sh", "-c", c.on+"; echo ready; while :; do sleep 0.02; done", note,
			"socket,id=qmp,path="+filepath.Join(dir, vm.DaemonSocket)+",server=on")
		out, err := cmd.StdoutPipe()
		if err != nil {
			t.Fatal(err)
		}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		if _, err := out.Read(make([]byte, 6)); err != nil { // wait until the shell has set its trap
			t.Fatal(err)
		}
		began := time.Now()
		if _, err := r.Kill(t.Context(), "main1", uint64(epoch)); err != nil {
			t.Errorf("Kill() = %v", err)
		}
		took := time.Since(began)
		_ = cmd.Wait() // the exit status does not matter
		if b, _ := os.ReadFile(note); string(b) != c.left || took < c.atLeast {
			t.Errorf("Kill() of %q returned after %v, and the process wrote %q; want %q, and at least %v", c.on, took,
				b, c.left, c.atLeast)
		}
	}
}

// Regression test: an instance that could not be inspected for lack of file descriptors was treated as absent, and
// its guest was started a second time.
func TestUnreadableProcessIsAnError(t *testing.T) {
	r := &Runner{Store: vm.Store{RunDir: t.TempDir()}, proc: t.TempDir()}
	for _, pid := range []string{"7", "8"} { // directories without cmdline simulate exited processes
		if err := os.Mkdir(filepath.Join(r.proc, pid), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	if instances, err := r.Find(); err != nil || len(instances) != 0 {
		t.Errorf("Find() = %v, %v; want no instances, because the processes have exited", instances, err)
	}
	// a directory makes reading cmdline fail
	if err := os.Mkdir(filepath.Join(r.proc, "8", "cmdline"), 0o700); err != nil {
		t.Fatal(err)
	}
	if instances, err := r.Find(); err == nil {
		t.Errorf("Find() = %v; want an error", instances)
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	self := &Runner{Store: vm.Store{RunDir: r.RunDir}, proc: r.proc}
	if err := os.MkdirAll(filepath.Join(r.proc, strconv.Itoa(os.Getpid()), "cmdline"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := self.Destroy(ctx, vm.Instance{Guest: "main1", Epoch: 1, PID: os.Getpid()}); err == nil {
		t.Error("end() of a process that cannot be inspected = nil; want an error")
	}
}

func TestKillSparesHigherEpochs(t *testing.T) {
	r := &Runner{Store: vm.Store{RunDir: t.TempDir()}}
	first, second := r.fakeInstance(t, 1), r.fakeInstance(t, 2)
	instances, err := r.Find()
	if err != nil || len(instances) != 2 {
		t.Fatalf("Find() = %v, %v; want two instances", instances, err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if _, err := r.Kill(ctx, "main1", 1); err != nil {
		t.Fatal(err)
	}
	select {
	case <-first:
	case <-ctx.Done():
		t.Fatal("Kill() returned while the instance is still alive")
	}
	select {
	case <-second:
		t.Fatal("an instance with a higher epoch was killed")
	default:
	}
	instances, err = r.Find()
	if err != nil || len(instances) != 1 || instances[0].Epoch != 2 {
		t.Errorf("Find() = %v, %v; want the instance of epoch 2", instances, err)
	}
	if _, err := os.Stat(r.Dir("main1", 1)); !os.IsNotExist(err) {
		t.Errorf("the dead instance's directory is still there: %v", err)
	}
}

func TestInstanceIsIncomingUntilItRuns(t *testing.T) {
	r := &Runner{Store: vm.Store{RunDir: t.TempDir()}}
	r.fakeInstance(t, 5)
	if err := os.WriteFile(filepath.Join(r.Dir("main1", 5), vm.IncomingFlag), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	incoming := func() bool {
		instances, err := r.Find()
		if err != nil || len(instances) != 1 {
			t.Fatalf("Find() = %v, %v; want one instance", instances, err)
		}
		return instances[0].Incoming
	}
	if !incoming() {
		t.Error("Incoming = false; want true before it ran")
	}
	for range 2 { // MarkRan must be idempotent
		if err := r.MarkRan("main1", 5); err != nil {
			t.Fatal(err)
		}
	}
	if incoming() {
		t.Error("Incoming = true; want false after it ran")
	}
}
