package monitor

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"bumpless/appliance/host/atomicfile"
)

func TestProgramReportsAReplacedFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "bumpless")
	f, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	// The kernel marks the link of an open file in the same way as the link of a running program.
	p := Program{Link: fmt.Sprint("/proc/self/fd/", f.Fd()), Release: "0.1.0"}
	if alarms, err := p.Read(t.Context()); len(alarms) > 0 || err != nil {
		t.Errorf("Read() = %v, %v; want no alarm", alarms, err)
	}
	if err := atomicfile.Write(path, nil, 0o755); err != nil {
		t.Fatal(err)
	}
	if alarms, err := p.Read(t.Context()); len(alarms) != 1 || !strings.Contains(alarms[0].Text, "0.1.0") || err != nil {
		t.Errorf("after an upgrade, Read() = %v, %v; want an alarm that names version 0.1.0", alarms, err)
	}
}
