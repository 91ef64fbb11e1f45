package service

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

var discard = slog.New(slog.DiscardHandler)

func ignoreHealth(string, error) {}

// journal collects lines from several goroutines.
type journal struct {
	mu    sync.Mutex
	lines []string
}

func (j *journal) add(format string, args ...any) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.lines = append(j.lines, fmt.Sprintf(format, args...))
}

// expect checks the lines since its last call.
func (j *journal) expect(t *testing.T, want ...string) {
	t.Helper()
	synctest.Wait()
	j.mu.Lock()
	defer j.mu.Unlock()
	if !slices.Equal(j.lines, want) {
		t.Errorf("journal = %q; want %q", j.lines, want)
	}
	j.lines = nil
}

func TestFailedServiceRestartsWithBackoff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var j journal
		start, runs := time.Now(), 0
		s := Start([]Service{{Name: "flaky", Run: func(ctx context.Context) error {
			switch runs++; runs {
			case 1, 2:
				return errors.New("broken")
			case 3:
				panic("bug")
			}
			<-ctx.Done()
			return ctx.Err()
		}}}, func(name string, err error) { j.add("%v %s: %v", time.Since(start), name, err) }, discard)
		time.Sleep(time.Minute)
		s.Stop(time.Second)
		j.expect(t, "0s flaky: broken", "1s flaky: broken", "3s flaky: panic: bug", "17s flaky: <nil>")
		if len(s.Failed()) > 0 {
			t.Errorf("Failed() delivers %v; want nothing for a non-critical service", <-s.Failed())
		}
	})
}

func TestCriticalServiceExitIsReported(t *testing.T) {
	for want, result := range map[string]error{
		"service api: broken":            errors.New("broken"),
		"service api ended unexpectedly": nil,
	} {
		s := Start([]Service{{Name: "api", Critical: true, Run: func(context.Context) error { return result }}},
			ignoreHealth, discard)
		if err := <-s.Failed(); err.Error() != want {
			t.Errorf("Failed() delivers %q; want %q", err, want)
		}
		s.Stop(time.Minute)
	}
}

func TestStopWaitsAndReportsOverruns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var j journal
		var log strings.Builder
		takes := func(d time.Duration) func(context.Context) error {
			return func(ctx context.Context) error {
				<-ctx.Done()
				time.Sleep(d)
				j.add("stopped after %v", d)
				return nil
			}
		}
		s := Start([]Service{
			{Name: "quick", Run: takes(time.Second), Critical: true},
			{Name: "stuck", Run: takes(time.Hour)},
		},
			ignoreHealth, slog.New(slog.NewTextHandler(&log, nil)))
		if got := s.Stop(2 * time.Second); !slices.Equal(got, []string{"stuck"}) ||
			!strings.Contains(log.String(), "service=stuck") {
			t.Errorf("Stop() = %q, and logs %q; want the service stuck in both", got, &log)
		}
		j.expect(t, "stopped after 1s")
		time.Sleep(time.Hour)
	})
}

func TestTasksAreCancelledAndAwaited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var j journal
		var tasks Tasks
		task := func(ctx context.Context) {
			<-ctx.Done()
			time.Sleep(time.Second)
			j.add("ended")
		}
		tasks.Go(task)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_ = tasks.Run(ctx)
		j.expect(t, "ended")
		tasks.Go(task)
		time.Sleep(time.Second)
		j.expect(t, "ended")
	})
}

func TestForEachFollowsItsKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var j journal
		polls := [][]string{{"a"}, {"a", "b", "b"}, {"a", "once"}, {"a", "once"}, {"a"}}
		ctx, cancel := context.WithCancel(t.Context())
		go func() {
			ForEach(ctx, time.Second, func() (keys []string) {
				keys, polls = polls[0], polls[1:]
				return keys
			}, func(ctx context.Context, key string) {
				if j.add("start %s", key); key != "once" {
					<-ctx.Done()
					j.add("stop %s", key)
				}
			})
			j.add("returned")
		}()
		j.expect(t, "start a")
		for _, want := range [][]string{{"start b"}, {"stop b", "start once"}, {"start once"}, nil} {
			time.Sleep(time.Second)
			j.expect(t, want...)
		}
		cancel()
		j.expect(t, "stop a", "returned")
	})
}

func TestRequireNamesMissingDependency(t *testing.T) {
	type deps struct {
		Name   string
		Peer   func()
		Signer *int `dep:"optional"`
	}
	Require(deps{Name: "a", Peer: func() {}})
	defer func() {
		if got, want := recover(), "service.deps.Peer is not set"; got != want {
			t.Errorf("Require() panics with %v; want %q", got, want)
		}
	}()
	Require(deps{Name: "a"})
}
