package config

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
)

func TestFollowRestartsOnlyWhenItsPartChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		live := NewLive(Site{RunDir: "a"})
		ctx, cancel := context.WithCancel(t.Context())
		var calls []string
		done := make(chan error)
		go func() {
			done <- Follow(ctx, live, func(s *Snapshot) string { return s.RunDir },
				func(ctx context.Context, v string) error {
					calls = append(calls, "start "+v)
					if v == "" {
						return nil
					}
					<-ctx.Done()
					calls = append(calls, "stop "+v)
					return ctx.Err()
				})
		}()
		for _, s := range []Site{{RunDir: "a", DrillApprovalS: 5}, {}, {DrillApprovalS: 6}, {RunDir: "b"}} {
			synctest.Wait()
			live.Set(&Snapshot{Site: s})
		}
		synctest.Wait()
		cancel()
		if err := <-done; err != nil {
			t.Errorf("Follow() = %v; want nil", err)
		}
		if want := []string{"start a", "stop a", "start ", "start b", "stop b"}; !slices.Equal(calls, want) {
			t.Errorf("calls = %q; want %q", calls, want)
		}
	})
}

func TestFollowReturnsTheErrorOfRun(t *testing.T) {
	want := errors.New("broken")
	err := Follow(t.Context(), NewLive(Site{}), func(*Snapshot) int { return 0 },
		func(context.Context, int) error { return want })
	if err != want {
		t.Errorf("Follow() = %v; want %v", err, want)
	}
}
