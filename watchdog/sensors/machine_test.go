package sensors

import (
	"encoding/hex"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"bumpless/watchdog/health"
)

var update = flag.Bool("update", false, "update the expected readings in testdata/*.machine")

// unpack extracts a fixture archive into dir. A line "-- path --" precedes each file. A name ending in .page is a
// 512-byte file, given as lines with an offset and hexadecimal bytes. A name ending in .link is a symbolic link.
func unpack(t *testing.T, archive, dir string) {
	t.Helper()
	for part := range strings.SplitSeq("\n"+archive, "\n-- ") {
		name, body, ok := strings.Cut(part+"\n", " --\n")
		if !ok {
			continue // the comment before the first file
		}
		path, data := filepath.Join(dir, name), []byte(strings.TrimRight(body, "\n")+"\n")
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if at, ok := strings.CutSuffix(path, ".link"); ok {
			if err := os.Symlink(strings.TrimSpace(body), at); err != nil {
				t.Fatal(err)
			}
			continue
		}
		if at, ok := strings.CutSuffix(path, ".page"); ok {
			path, data = at, diskPage(t, body)
		}
		if err := os.WriteFile(path, data, 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

func diskPage(t *testing.T, text string) []byte {
	t.Helper()
	b := make([]byte, pageSize)
	for line := range strings.Lines(text) {
		offset, bytes, _ := strings.Cut(strings.TrimSpace(line), " ")
		at, err := strconv.Atoi(offset)
		data, hexErr := hex.DecodeString(strings.ReplaceAll(bytes, " ", ""))
		if err != nil || hexErr != nil || at+len(data) > len(b) {
			t.Fatalf("invalid line %q in a .page file", line)
		}
		copy(b[at:], data)
	}
	return b
}

const wanted = "-- want --\n"

// Each fixture archive ends with the expected readings.
func TestMachines(t *testing.T) {
	files, err := filepath.Glob("testdata/*.machine")
	if err != nil || len(files) == 0 {
		t.Fatal("no machine")
	}
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".machine"), func(t *testing.T) {
			b, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			machine, want, _ := strings.Cut(string(b), wanted)
			dir := t.TempDir()
			unpack(t, machine, dir)
			got := ""
			for _, r := range NewPoller(All(Options{Root: dir, Watch: true}), 0).Poll(t.Context()) {
				got += strings.ReplaceAll(formatReading(r), dir, "")
			}
			if *update {
				if err := os.WriteFile(file, []byte(machine+wanted+got), 0o644); err != nil {
					t.Fatal(err)
				}
			} else if got != want {
				t.Errorf("read:\n%s\nwant:\n%s", got, want)
			}
		})
	}
}

func formatReading(r health.Reading) string {
	switch {
	case r.Absent != "":
		return ""
	case r.Failed != "":
		return r.Source + ": " + r.Failed + "\n"
	}
	text := ""
	for _, o := range r.Observations {
		text += fmt.Sprintf("%s: %s %q %g", r.Source, o.Rule, o.Component, o.Value)
		if o.Degraded != 0 || o.Failing != 0 {
			text += fmt.Sprintf(" [%g %g]", o.Degraded, o.Failing)
		}
		if o.Text != "" {
			text += " " + o.Text
		}
		text += "\n"
	}
	return text
}
