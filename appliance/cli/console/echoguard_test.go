package console

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"bumpless/appliance/api/apitest"
)

// wire is a port whose written bytes are read elsewhere.
type wire struct {
	in, out chan []byte
	mu      sync.Mutex
	said    strings.Builder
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
	w.said.Write(b)
	w.mu.Unlock()
	for part := b; len(part) > 0; { // a read takes 256 bytes
		n := min(len(part), 256)
		w.out <- append([]byte(nil), part[:n]...)
		part = part[n:]
	}
	return len(b), nil
}

func (w *wire) text() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.said.String()
}

// quiet waits until a port has said nothing for longer than the console sleeps.
func (w *wire) quiet(t *testing.T) string {
	t.Helper()
	for range 10 {
		before := w.text()
		time.Sleep(quietTime + 200*time.Millisecond)
		if w.text() == before {
			return before
		}
	}
	t.Fatalf("%d bytes, and it goes on", len(w.text()))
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

// answers tells whether a person who types after a pause is answered.
func answers(t *testing.T, w *wire, f *apitest.Daemon) {
	t.Helper()
	if asked := f.All(); len(asked) != 0 {
		t.Errorf("the line alone asked %q", asked)
	}
	for _, key := range "guests\r" {
		w.in <- []byte{byte(key)}
		time.Sleep(time.Millisecond)
	}
	for range 500 {
		if f.Last() == "status {}" {
			return
		}
		time.Sleep(10 * time.Millisecond)
	}
	t.Errorf("a person is not answered; said last: %q", w.text()[max(0, len(w.text())-300):])
}

func TestConsolesThatAreCabledTogetherFallSilent(t *testing.T) {
	ab, ba := make(chan []byte, 1024), make(chan []byte, 1024)
	a, b := newWire(ba, ab), newWire(ab, ba)
	fa, fb := &apitest.Daemon{}, &apitest.Daemon{}
	serveWire(t, a, "host-a", fa)
	unplug := serveWire(t, b, "host-b", fb)
	if said := len(a.quiet(t)) + len(b.quiet(t)); said > 8*maxChatter {
		t.Errorf("%d bytes were said; want at most %d", said, 8*maxChatter)
	}
	unplug()
	answers(t, a, fa)
}

func TestALineThatEchoesFallsSilent(t *testing.T) {
	loop := make(chan []byte, 1024)
	w, f := newWire(loop, loop), &apitest.Daemon{}
	serveWire(t, w, "host-a", f)
	if said := w.quiet(t); len(said) > 2*maxChatter || !strings.Contains(said, "does this line echo") {
		t.Errorf("%d bytes were said, at last %q; want at most %d and the reason", len(said), said[max(0, len(said)-300):], 2*maxChatter)
	}
}

func TestASilentConsoleWakesUp(t *testing.T) {
	now := time.Unix(1000, 0)
	c := chatter{}
	if c.says(maxChatter) || !c.says(1) || !c.silent || c.says(1) {
		t.Error("want silence, told once, behind the bound")
	}
	for _, step := range []struct {
		after time.Duration
		keys  string
		want  string
		wakes bool
	}{
		{0, "guests\r", "guests\r", true}, // nothing was heard before
		{time.Millisecond, "more", "more", false},
	} {
		now = now.Add(step.after)
		if got, wakes := c.hears(now, []byte(step.keys)); string(got) != step.want || wakes != step.wakes {
			t.Errorf("hears(%q) = %q, %v; want %q, %v", step.keys, got, wakes, step.want, step.wakes)
		}
	}
	c.says(maxChatter)
	if got, wakes := c.hears(now.Add(quietTime/2), []byte("noise")); got != nil || wakes {
		t.Errorf("woken by noise without a pause: %q, %v", got, wakes)
	}
	if got, wakes := c.hears(now.Add(quietTime), []byte("noise\x03help")); string(got) != "help" || !wakes {
		t.Errorf("Ctrl-C does not wake it: %q, %v", got, wakes)
	}
}

func TestManyMistypedLinesAreAnswered(t *testing.T) {
	p := newPTY(t)
	console(t, p.device, "OPERATOR", &apitest.Daemon{})
	p.expect(prompt)
	for range 20 {
		p.enter("gusets\r")
		p.expect("did you mean guests?")
		p.expect(prompt)
	}
}
