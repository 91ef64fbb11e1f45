package migrator

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"bumpless/migrate/migratorapi"
	"bumpless/migrate/stream"
)

// The second page of the fake guest stands for its flash memory. Like QEMU, the fake does not report a write to it.
func TestAMoveCarriesLateWritesToTheFlashMemory(t *testing.T) {
	const sent, inFile, written = 2, 0x1111, 0x2222
	for _, tt := range []struct {
		name, block     string
		standby, writes bool
		want            uint32 // 0 for a rollback
	}{
		{"a move", "pc.ram", false, true, written},
		{"a standby", "pc.ram", true, true, written},
		{"a file that lags behind the memory", "pc.ram", false, false, sent},
		{"an unknown block", "other", false, true, 0},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := newStandby(t)
			path := filepath.Join(t.TempDir(), "variables")
			write := func(fill uint32) error { return os.WriteFile(path, append(pageOf(0), pageOf(fill)...), 0o600) }
			must(t, write(inFile))
			s.source.Standby, s.source.BudgetMs, s.src.hot = tt.standby, 5000, 0
			s.source.Flash = migratorapi.Flash{Block: tt.block, File: path}
			if late := sync.OnceValue(func() error { return write(written) }); tt.writes {
				s.ask = func(context.Context) error { return late() }
			}
			s.order(nil)
			s.begin()
			want := map[bool]migratorapi.Outcome{true: migratorapi.Moved, false: migratorapi.RolledBack}[tt.want != 0]
			if r := s.result(0); r.Outcome != want {
				t.Fatalf("result = %+v; want %s", r, want)
			}
			s.result(1)
			if got := s.dst.image()[stream.PageSize]; tt.want != 0 && got != tt.want {
				t.Errorf("the destination's flash memory holds %#x; want %#x", got, tt.want)
			}
		})
	}
}

func TestAMoveReportsAFlashFileThatItCannotOpen(t *testing.T) {
	s := newStandby(t)
	s.source.Standby, s.source.BudgetMs, s.src.hot = false, 5000, 0
	s.source.Flash = migratorapi.Flash{Block: "pc.ram", File: filepath.Join(t.TempDir(), "missing")}
	var reported atomic.Bool
	s.onEvent = func(_ string, e migratorapi.Event) {
		if strings.Contains(e.FlashError, "missing") {
			reported.Store(true)
		}
	}
	s.begin()
	if r := s.result(0); r.Outcome != migratorapi.Moved || !reported.Load() {
		t.Errorf("result = %+v, error reported = %v; want a move that reports the error", r, reported.Load())
	}
	s.result(1)
}
