package system

import (
	"log/slog"
	"testing"
)

func TestTheKernelsRecordsAreRead(t *testing.T) {
	for record, want := range map[string]struct {
		level slog.Level
		text  string
	}{
		"3,1,2,-;disk error\n SUBSYSTEM=x\n": {slog.LevelError, "disk error"},
		"12,1,2,-;odd; but works\n":          {slog.LevelWarn, "odd; but works"},
		"6,1,2,-;hello\n":                    {slog.LevelDebug, "hello"},
		"nonsense":                           {slog.LevelDebug, ""},
	} {
		if level, text := kernelRecord(record); level != want.level || text != want.text {
			t.Errorf("kernelRecord(%q) = %s, %q; want %s, %q", record, level, text, want.level, want.text)
		}
	}
}
