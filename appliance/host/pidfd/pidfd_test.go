package pidfd

import (
	"os/exec"
	"syscall"
	"testing"
)

func TestEnd(t *testing.T) {
	child := exec.CommandContext(t.Context(), "sleep", "3600")
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}
	p, err := Open(child.Process.Pid)
	if p == nil || p.Exits(0) {
		t.Fatalf("Open() = %v, %v; want a running process", p, err)
	}
	defer p.Close()
	for _, state := range []string{"running", "reaped"} {
		if err := p.End(t.Context(), syscall.SIGKILL); err != nil || !p.Exits(0) {
			t.Errorf("End() of a %s process = %v, Exits() = %v; want nil, true", state, err, p.Exits(0))
		}
		_ = child.Wait()
	}
	if p, err := Open(1 << 30); p != nil || err != nil {
		t.Errorf("Open() of an unused PID = %v, %v; want nil, nil", p, err)
	}
}
