package qemu

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestLogKeepsOnlyTheLatestOutput(t *testing.T) {
	r, dir := &Runner{}, t.TempDir()
	output, err := r.openOutput(dir)
	if err != nil {
		t.Fatal(err)
	}
	done, _ := r.outputs.Load(dir)
	for _, text := range []string{strings.Repeat("x", 3*maxLogBytes), "last words"} {
		if _, err := output.WriteString(text); err != nil { // unlike QEMU, Go waits while the FIFO is full
			t.Fatal(err)
		}
	}
	output.Close()
	<-done.(chan struct{})
	info, err := os.Stat(filepath.Join(dir, logFile))
	if err != nil || info.Size() > maxLogBytes || !strings.HasSuffix(r.logTail(dir), "xlast words") {
		t.Errorf("the log is %+v, %v, and ends with %q", info, err, r.logTail(dir))
	}
}

// QEMU's main thread moves the guest's frames, so it must never wait for a daemon to read its output.
func TestOutputNeverBlocksQEMU(t *testing.T) {
	r, dir := &Runner{}, t.TempDir()
	r.outputs.Store(dir, make(chan struct{})) // no daemon reads
	output, err := r.openOutput(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer output.Close()
	cmd := exec.Command("timeout", "30", "sh", "-c", "echo first words; head -c 1000000 /dev/zero; exit 0")
	cmd.Stdout = output
	if err := cmd.Run(); err != nil {
		t.Fatal(err)
	}
	next := &Runner{}
	if err := next.copyOutput(dir); err != nil {
		t.Fatal(err)
	}
	done, _ := next.outputs.Load(dir)
	output.Close()
	<-done.(chan struct{})
	if log, err := os.ReadFile(filepath.Join(dir, logFile)); !strings.HasPrefix(string(log), "first words") {
		t.Errorf("the next daemon's log starts with %.20q, %v", log, err)
	}
}
