package background

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func TestAProgramsChildrenHaveALowerPriority(t *testing.T) {
	priority, err := unix.Getpriority(unix.PRIO_PROCESS, 0)
	if err != nil {
		t.Fatal(err)
	}
	want := min(20-priority+nice, 19)
	// The priority is lowered just after the start, so the script waits for it.
	script := fmt.Sprintf(`for i in $(seq 1000); do [ $(nice) = %d ] && break; sleep 0.01; done; nice >&2; exit 3`, want)
	out, err := Output(exec.Command("sh", "-c", script))
	if got := strings.TrimSpace(string(out)); got != fmt.Sprint(want) || err == nil {
		t.Errorf("Output = %q, %v; want the nice value %d and the exit status", got, err, want)
	}
}
