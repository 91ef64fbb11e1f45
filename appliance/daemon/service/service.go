// Package service runs the long-lived parts of a daemon and the goroutines that they start, so that
// each has a name, an owner and a bounded shutdown.
package service

import (
	"context"
	"fmt"
	"log/slog"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"bumpless/appliance/host/clock"
)

// Service is one long-running part of a daemon.
type Service struct {
	Name string
	// Run works until ctx ends, and returns promptly after that, once all its goroutines have ended.
	// It may return nil earlier if it has no more work. It must allow being called again after an error.
	Run func(ctx context.Context) error
	// Critical is true if the daemon cannot work without the service. If a critical service returns
	// before the shutdown, the daemon ends. Any other service that fails or panics is restarted.
	Critical bool
}

// The delay before a failed service is restarted doubles from minBackoff to maxBackoff. A service has
// recovered when it has run for recoveredAfter.
const (
	minBackoff     = time.Second
	maxBackoff     = time.Minute
	recoveredAfter = 10 * time.Second
)

// Supervisor runs services.
type Supervisor struct {
	log      *slog.Logger
	onHealth func(service string, err error)
	stop     context.CancelFunc
	failed   chan error
	wg       sync.WaitGroup

	mu      sync.Mutex
	running []string
}

// Start starts the services. They run until Stop is called. onHealth receives the error of each
// non-critical service that fails, and nil when that service has recovered.
func Start(services []Service, onHealth func(service string, err error), log *slog.Logger) *Supervisor {
	ctx, stop := context.WithCancel(context.Background())
	s := &Supervisor{log: log, onHealth: onHealth, stop: stop, failed: make(chan error, len(services))}
	for _, svc := range services {
		s.running = append(s.running, svc.Name)
	}
	for _, svc := range services {
		s.wg.Go(func() {
			defer s.ended(svc.Name)
			if svc.Critical {
				s.runCritical(ctx, svc)
			} else {
				s.runAndRestart(ctx, svc)
			}
		})
	}
	return s
}

// Failed delivers the error of a critical service that has ended. The caller must then call Stop.
func (s *Supervisor) Failed() <-chan error { return s.failed }

// Stop cancels all services and waits for them, for at most timeout. It logs and returns the names of
// the services that are still running.
func (s *Supervisor) Stop(timeout time.Duration) (overrun []string) {
	s.stop()
	if Within(timeout, s.wg.Wait) {
		s.log.Info("all services have stopped")
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, name := range s.running {
		s.log.Warn("a service did not stop in time", "service", name, "timeout", timeout)
	}
	return slices.Clone(s.running)
}

func (s *Supervisor) ended(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running = slices.DeleteFunc(s.running, func(n string) bool { return n == name })
}

func (s *Supervisor) runCritical(ctx context.Context, svc Service) {
	switch err := svc.Run(ctx); {
	case ctx.Err() != nil:
	case err != nil:
		s.failed <- fmt.Errorf("service %s: %w", svc.Name, err)
	default:
		s.failed <- fmt.Errorf("service %s ended unexpectedly", svc.Name)
	}
}

func (s *Supervisor) runAndRestart(ctx context.Context, svc Service) {
	backoff := clock.Backoff{Min: minBackoff, Max: maxBackoff}
	for {
		result := make(chan error, 1)
		go func() { result <- s.runOnce(ctx, svc) }()
		var err error
		select {
		case err = <-result:
		case <-time.After(recoveredAfter):
			s.onHealth(svc.Name, nil)
			backoff.Reset()
			err = <-result
		}
		if ctx.Err() != nil {
			return
		}
		if s.onHealth(svc.Name, err); err == nil {
			return
		}
		delay := backoff.Next()
		s.log.Error("a service failed and will be restarted", "service", svc.Name, "error", err, "delay", delay)
		if !clock.Pause(ctx, delay) {
			return
		}
	}
}

// runOnce runs svc and turns a panic of its own goroutine into an error.
func (s *Supervisor) runOnce(ctx context.Context, svc Service) (err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer func() {
		if r := recover(); r != nil {
			s.log.Error("a service panicked", "service", svc.Name, "stack", string(debug.Stack()))
			err = fmt.Errorf("panic: %v", r)
		}
	}()
	return svc.Run(ctx)
}

// Within reports whether f returns within timeout. If it does not, f keeps running.
func Within(timeout time.Duration, f func()) bool {
	done := make(chan struct{})
	go func() { defer close(done); f() }()
	select {
	case <-done:
		return true
	case <-time.After(timeout):
		return false
	}
}
