package migrator

import (
	"context"
	"errors"
	"runtime"
	"strings"
	"testing"
	"time"

	"bumpless/migrate/migratorapi"
)

// moveGoroutines returns the stacks of the goroutines that still belong to a move.
func moveGoroutines() (list []string) {
	b := make([]byte, 4<<20)
	for _, stack := range strings.Split(string(b[:runtime.Stack(b, true)]), "\n\n") {
		for _, worker := range []string{"move.(*source)", "move.(*reader)", "move.(*remote)", "move.(*destination)",
			"send.(*Sender)", "send.(*Table)"} {
			if strings.Contains(stack, worker) {
				list = append(list, stack)
				break
			}
		}
	}
	return list
}

func TestMoveLeaksNoGoroutines(t *testing.T) {
	for name, change := range map[string]func(b *bench){
		"moved":       func(b *bench) {},
		"rolled back": func(b *bench) { b.source.BudgetMs, b.source.PauseAt = 150, migratorapi.Draining },
		"stalled": func(b *bench) {
			b.source.BudgetMs = 150
			b.ask = func(context.Context) error { b.valve.Shut(); return nil }
		},
		"refused":      func(b *bench) { b.ask = func(context.Context) error { return errors.New("no") } },
		"too much RAM": func(b *bench) { b.destination.RAMBytes = 1 << 20 },
		"not loaded":   func(b *bench) { b.dst.failLoad = true },
	} {
		b := newBench(t)
		change(b)
		b.begin()
		b.result(0)
		b.valve.Open()
		b.result(1)
		for end := time.Now().Add(5 * time.Second); len(moveGoroutines()) > 0; time.Sleep(10 * time.Millisecond) {
			if time.Now().After(end) {
				t.Fatalf("%s: goroutines are left:\n%s", name, strings.Join(moveGoroutines(), "\n\n"))
			}
		}
	}
}
