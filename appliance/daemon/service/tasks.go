package service

import (
	"context"
	"slices"
	"sync"
	"time"

	"bumpless/appliance/host/clock"
)

// Tasks owns goroutines that outlive the call that starts them, such as a drill that continues after
// its client has disconnected. Its Run method is the service that ends them. The zero value is ready.
type Tasks struct {
	mu     sync.Mutex
	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup
}

// init must be called with t.mu held.
func (t *Tasks) init() {
	if t.ctx == nil {
		t.ctx, t.cancel = context.WithCancel(context.Background())
	}
}

// Go runs task in a new goroutine, with a context that ends when the context of Run does. After that, a
// task is still run, so that it can release what it owns, but Run does not wait for it.
func (t *Tasks) Go(task func(ctx context.Context)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.init()
	if t.ctx.Err() != nil {
		go task(t.ctx)
		return
	}
	t.wg.Go(func() { task(t.ctx) })
}

// Run waits until ctx ends. It then cancels all tasks and waits for them.
func (t *Tasks) Run(ctx context.Context) error {
	<-ctx.Done()
	t.mu.Lock()
	t.init()
	t.cancel()
	t.mu.Unlock()
	t.wg.Wait()
	return nil
}

// ForEach keeps one call of run going for each key that keys returns. It calls keys at once and then
// every interval. It cancels the call for a key that has disappeared, and waits for it before it starts
// calls for new keys. A call that has returned by itself is repeated.
//
// ForEach returns after ctx has ended and all calls have returned.
func ForEach[K comparable](ctx context.Context, interval time.Duration, keys func() []K, run func(context.Context, K)) {
	type call struct {
		cancel context.CancelFunc
		done   chan struct{}
	}
	calls := map[K]call{}
	defer func() {
		for _, c := range calls {
			c.cancel()
		}
		for _, c := range calls {
			<-c.done
		}
	}()
	for more := true; more; more = clock.Tick(ctx, interval) {
		wanted := keys()
		for key, c := range calls {
			if !slices.Contains(wanted, key) {
				c.cancel()
				<-c.done
			}
			select {
			case <-c.done:
				c.cancel()
				delete(calls, key)
			default:
			}
		}
		for _, key := range wanted {
			if _, running := calls[key]; running {
				continue
			}
			ctx, cancel := context.WithCancel(ctx)
			c := call{cancel, make(chan struct{})}
			calls[key] = c
			go func() {
				defer close(c.done)
				run(ctx, key)
			}()
		}
	}
}
