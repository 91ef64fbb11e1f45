package migrator

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"testing"

	"bumpless/migrate/memory/memorytest"
	"bumpless/migrate/stream"
)

// The daemon starts the source's migrator before the destination listens, and first sends it only a Prestart
// message. The process must accept the configuration that follows.
func TestConfigFollowsPrestart(t *testing.T) {
	memorytest.Shared(t, stream.PageSize)
	in, daemon := io.Pipe()
	done := make(chan int)
	var out bytes.Buffer
	go func() { done <- Main("source", in, &out) }()
	_, err := io.WriteString(daemon, fmt.Sprintf("{\"expected_pid\":%d}\n", os.Getpid()))
	must(t, err)
	_, err = io.WriteString(daemon, `{"policy":"bumpless","budget_ms":300,"qmp":"/nonexistent"}`+"\n")
	must(t, err)
	if status := <-done; status != 1 || !bytes.Contains(out.Bytes(), []byte("connect to QEMU's monitor")) {
		t.Errorf("Main() = %d, %s; want the configuration to be read, and refused", status, out.String())
	}
}
