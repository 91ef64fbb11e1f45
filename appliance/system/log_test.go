package system

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestTheLogIsBounded(t *testing.T) {
	dir := t.TempDir()
	l := &logFile{path: dir + "/bumpless.log"}
	line := strings.Repeat("x", 1<<20) + "\n"
	for range (logFiles + 2) * 4 {
		if _, err := l.Write([]byte(line)); err != nil {
			t.Fatal(err)
		}
	}
	files, err := filepath.Glob(dir + "/*")
	if err != nil || len(files) != logFiles {
		t.Errorf("%d files, %v; want %d", len(files), err, logFiles)
	}
	for _, f := range files {
		if info, err := os.Stat(f); err != nil || info.Size() > logSize {
			t.Errorf("%s has %d bytes, %v; want %d at most", f, info.Size(), err, logSize)
		}
	}
}

func TestTheNewestLinesAreRead(t *testing.T) {
	l := &logFile{path: t.TempDir() + "/bumpless.log"}
	for i := range 30 {
		fmt.Fprintln(l, "line", i)
	}
	if got, err := l.tail(2); err != nil || got != "line 28\nline 29\n" {
		t.Errorf("tail(2) = %q, %v", got, err)
	}
	if got, err := l.tail(100); err != nil || !strings.HasPrefix(got, "line 0\n") {
		t.Errorf("tail(100) = %q, %v; want all", got, err)
	}
}

func TestUnwritableLogDoesNotFail(t *testing.T) {
	l := &logFile{path: t.TempDir() + "/none/bumpless.log"}
	if n, err := l.Write([]byte("a line for the console\n")); n != 23 || err != nil {
		t.Errorf("Write() = %d, %v; want it taken", n, err)
	}
}
