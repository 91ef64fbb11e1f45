package console

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"bumpless/appliance/api/apitest"
)

// wire is a fake serial port that reads from one channel and writes to another.
type wire struct {
	in, out chan []byte
	mu      sync.Mutex
	sent    strings.Builder
}

func newWire(in, out chan []byte) *wire { return &wire{in: in, out: out} }

func (w *wire) Read(b []byte) (int, error) {
	select {
	case data := <-w.in:
		return copy(b, data), nil
	case <-time.After(10 * time.Millisecond):
		return 0, nil
	}
}

func (w *wire) Write(b []byte) (int, error) {
	w.mu.Lock()
	w.sent.Write(b)
	w.mu.Unlock()
	for part := b; len(part) > 0; { // the session reads at most 256 bytes at a time
		n := min(len(part), 256)
		w.out <- append([]byte(nil), part[:n]...)
		part = part[n:]
	}
	return len(b), nil
}

func (w *wire) text() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.sent.String()
}

// quiet waits until the port has sent nothing for longer than quietTime, and returns all its output.
func (w *wire) quiet(t *testing.T) string {
	t.Helper()
	for range 10 {
		before := w.text()
		time.Sleep(quietTime + 200*time.Millisecond)
		if w.text() == before {
			return before
		}
	}
	t.Fatalf("the console is still sending after %d bytes", len(w.text()))
	return ""
}

// serveWire runs a session until the test ends, or stop is called.
func serveWire(t *testing.T, w *wire, host string, f *apitest.Daemon) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = serveSession(ctx, w, Identity{Site: "north", Host: host, Role: "OPERATOR"}, f.Mux(), noWarning)
	}()
	stop = func() { cancel(); <-done }
	t.Cleanup(stop)
	return stop
}

// checkResponds checks that the loop has sent no request, and that the console then executes a typed command.
func checkResponds(t *testing.T, w *wire, f *apitest.Daemon) {
	t.Helper()
	if asked := f.All(); len(asked) != 0 {
		t.Errorf("the looped line caused the requests %q; want none", asked)
	}
	for _, key := range "status\r" {
		w.in <- []byte{byte(key)}
		time.Sleep(time.Millisecond)
	}
	for range 500 {
		if f.Last() == "status {}" {
			return
		}
		time.Sleep(10 * time.Millisecond)
	}
	t.Errorf("the console did not execute the typed command; its last output was %q",
		w.text()[max(0, len(w.text())-300):])
}

func TestCrossCabledConsolesMute(t *testing.T) {
	ab, ba := make(chan []byte, 1024), make(chan []byte, 1024)
	a, b := newWire(ba, ab), newWire(ab, ba)
	fa, fb := &apitest.Daemon{}, &apitest.Daemon{}
	serveWire(t, a, "host-a", fa)
	unplug := serveWire(t, b, "host-b", fb)
	if got := len(a.quiet(t)) + len(b.quiet(t)); got > 8*outputBudget {
		t.Errorf("the consoles sent %d bytes; want at most %d", got, 8*outputBudget)
	}
	unplug()
	checkResponds(t, a, fa)
}

func TestEchoingLineMutesConsole(t *testing.T) {
	loop := make(chan []byte, 1024)
	w, f := newWire(loop, loop), &apitest.Daemon{}
	serveWire(t, w, "host-a", f)
	if got := w.quiet(t); len(got) > 2*outputBudget || !strings.Contains(got, "this line may echo") {
		t.Errorf("the console sent %d bytes, ending with %q; want at most %d and the reason", len(got),
			got[max(0, len(got)-300):], 2*outputBudget)
	}
}

func TestMutedConsoleResumes(t *testing.T) {
	now := time.Unix(1000, 0)
	c := echoGuard{}
	if c.countOutput(outputBudget) || !c.countOutput(1) || !c.muted || c.countOutput(1) {
		t.Error("want the console to mute itself above the budget, and to report that once")
	}
	for _, step := range []struct {
		after time.Duration
		keys  string
		want  string
		wakes bool
	}{
		{0, "guests\r", "guests\r", true}, // no earlier input, so the line counts as quiet
		{time.Millisecond, "more", "more", false},
	} {
		now = now.Add(step.after)
		if got, wakes := c.filterInput(now, []byte(step.keys)); string(got) != step.want || wakes != step.wakes {
			t.Errorf("filterInput(%q) = %q, %v; want %q, %v", step.keys, got, wakes, step.want, step.wakes)
		}
	}
	c.countOutput(outputBudget)
	if got, wakes := c.filterInput(now.Add(quietTime/2), []byte("noise")); got != nil || wakes {
		t.Errorf("noise without a pause unmuted the console: %q, %v", got, wakes)
	}
	if got, wakes := c.filterInput(now.Add(quietTime), []byte("noise\x03help")); string(got) != "help" || !wakes {
		t.Errorf("Ctrl-C did not unmute the console: %q, %v", got, wakes)
	}
}

func TestManyMistypedLinesAreAnswered(t *testing.T) {
	p := newPTY(t)
	console(t, p.device, "OPERATOR", &apitest.Daemon{})
	p.expect(prompt)
	for range 20 {
		p.enter("stauts\r")
		p.expect("did you mean status?")
		p.expect(prompt)
	}
}
