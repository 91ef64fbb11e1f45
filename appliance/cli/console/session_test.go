package console

import (
	"context"
	"io"
	"log/slog"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"bumpless/appliance/api/apitest"
)

// console serves a device until the test ends.
func console(t *testing.T, device, role string, f *apitest.Daemon) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		Serve(ctx, device, 115200, Identity{Site: "north", Host: "host-a", Role: role}, f.Mux(),
			slog.New(slog.NewTextHandler(io.Discard, nil)))
	}()
	t.Cleanup(func() {
		cancel()
		select {
		case <-done:
		case <-time.After(10 * time.Second):
			t.Error("Serve does not end with its context")
		}
	})
}

func noWarning() string { return "" }

const prompt = "host-a> "

var times = regexp.MustCompile(` +\d+\.\d s  `)

func TestSessionMatchesGolden(t *testing.T) {
	p := newPTY(t)
	console(t, p.device, "OPERATOR", &apitest.Daemon{Plays: apitest.Drained()})
	got := p.expect(prompt)
	for _, keys := range []string{"staX\b\x7f\x7f\x7f\x7fguest list\r", "host drian host-a\r", "\x1b[A\r",
		"host drain host-a --reason 'new fans'\r", "wrong\x15guest move\r", "half\x03", "exit\r"} {
		p.enter(keys)
		got += p.expect(prompt)
	}
	if bad := regexp.MustCompile(`[^\r]\n`).FindString(got); bad != "" {
		t.Errorf("a line ends with %q; want CR LF", bad)
	}
	apitest.Golden(t, "session.txt",
		times.ReplaceAllString(strings.ReplaceAll(strings.ReplaceAll(got, "\r\n", "\n"), "\b \b", "<"), "    T s  "))
}

func TestHelpListsHelpAndExit(t *testing.T) {
	p := newPTY(t)
	console(t, p.device, "OPERATOR", &apitest.Daemon{})
	p.expect(prompt)
	p.enter("help\r")
	got := p.expect(prompt)
	for _, want := range []string{"`help COMMAND`", "`exit`"} {
		if !strings.Contains(got, want) {
			t.Errorf("help = %q; want %q in it", got, want)
		}
	}
}

func TestConsoleUsesConfiguredRole(t *testing.T) {
	p, f := newPTY(t), &apitest.Daemon{Plays: apitest.Drained()}
	console(t, p.device, "OPERATOR", f)
	p.expect(prompt)
	p.enter("host drain host-a --no-wait\r")
	p.expect(prompt)
	if want := `drain OPERATOR{"host":"host-a"}`; f.Last() != want {
		t.Errorf("asked %q; want %q", f.Last(), want)
	}
}

func TestViewerIsReadOnly(t *testing.T) {
	p, f := newPTY(t), &apitest.Daemon{}
	console(t, p.device, "VIEWER", f)
	p.expect(prompt)
	p.enter("guest list\r")
	if got := p.expect(prompt); !strings.Contains(got, "main1") {
		t.Errorf("guests = %q; want the guests", got)
	}
	p.enter("host drain host-a\r")
	if got := p.expect(prompt); !strings.Contains(got, "refused: console@host-a has the role VIEWER") {
		t.Errorf("drain = %q; want a refusal", got)
	}
	if f.Last() != "status {}" {
		t.Errorf("asked %q; want nothing after the status", f.Last())
	}
}

func TestCtrlCDoesNotCancelMove(t *testing.T) {
	p, f := newPTY(t), &apitest.Daemon{Plays: apitest.Drained()[:4], Hold: true}
	console(t, p.device, "OPERATOR", f)
	p.expect(prompt)
	p.enter("host drain host-a\r")
	p.expect("sending memory")
	p.enter("ignored ahead\r\x03")
	if got := p.expect(prompt); !strings.Contains(got,
		"^C\r\nstopped watching; operation drain@host-a continues\r\n`operation watch drain@host-a` watches it again, "+
			"and `operation cancel drain@host-a` cancels it") {
		t.Errorf("after Ctrl-C = %q; want a notice that the drain continues", got)
	}
	p.enter("history --follow\r")
	p.expect("main1-4")
	p.enter("\x03")
	p.expect(prompt)
}

func TestTypeAheadRunsAfterCommand(t *testing.T) {
	p := newPTY(t)
	console(t, p.device, "OPERATOR", &apitest.Daemon{Plays: apitest.Drained()})
	p.expect(prompt)
	p.enter("host drain host-a\rguest list\rguest show\r")
	p.expect("can be switched off")
	p.expect("MEMORY MiB  GROUP")
	p.expect("stays where it is")
	p.expect(prompt)
}

func TestOverlongLineIsRejected(t *testing.T) {
	p, f := newPTY(t), &apitest.Daemon{}
	console(t, p.device, "OPERATOR", f)
	p.expect(prompt)
	p.enter("host drain host-a --no-wait --reason '" + strings.Repeat("x", 3*maxLine) + "'\r")
	if got := p.expect(prompt); !strings.Contains(got, "more than 512 characters and was not executed") {
		t.Errorf("an overlong line = %q; want a refusal", got)
	}
	if f.Last() != "" {
		t.Errorf("asked %q; want nothing", f.Last())
	}
}

// Line noise and a huge paste must use bounded memory and leave the session working.
func TestGarbageLeavesAWorkingSession(t *testing.T) {
	p, f := newPTY(t), &apitest.Daemon{}
	console(t, p.device, "OPERATOR", f)
	p.expect(prompt)
	noise := make([]byte, 64<<10)
	r := rand.New(rand.NewPCG(1, 2))
	for i := range noise {
		// Omit CR and LF, and Ctrl-D, which would end the session about 250 times.
		if noise[i] = byte(r.Uint32()); noise[i] == '\r' || noise[i] == '\n' || noise[i] == ctrlD {
			noise[i] = 0
		}
	}
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	for range 16 {
		p.enter(string(noise))
	}
	p.enter(strings.Repeat("guest list\r", 20_000))
	p.enter("\x03\x15\r")
	time.Sleep(50 * time.Millisecond)
	p.enter("\x03guest show\r")
	p.expect("main1: stays where it is")
	p.mu.Lock()
	p.received.Reset()
	p.mu.Unlock()
	runtime.GC()
	runtime.ReadMemStats(&after)
	if grown := int64(after.HeapAlloc) - int64(before.HeapAlloc); grown > 8<<20 {
		t.Errorf("the heap grew by %d bytes; want less than 8 MiB", grown)
	}
	for _, asked := range f.All() {
		if asked != "status {}" && asked != "explain {}" && asked != "streams {}" {
			t.Errorf("noise asked %q", asked)
		}
	}
}

func TestAPortThatComesBackIsServedAgain(t *testing.T) {
	device := filepath.Join(t.TempDir(), "ttyS0")
	console(t, device, "OPERATOR", &apitest.Daemon{})
	for range 2 {
		time.Sleep(50 * time.Millisecond) // the device is missing for a while
		p := newPTY(t)
		if err := os.Symlink(p.device, device); err != nil {
			t.Fatal(err)
		}
		p.expect(prompt)
		p.enter("guest list\r")
		p.expect("MEMORY MiB  GROUP")
		if err := os.Remove(device); err != nil {
			t.Fatal(err)
		}
		p.unplug()
	}
}

// A port without a reader must not delay the daemon's shutdown.
func TestFullPortDoesNotBlockShutdown(t *testing.T) {
	port := stuckPort{make(chan struct{})}
	defer close(port.never)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error)
	go func() {
		done <- serveSession(ctx, port, Identity{Host: strings.Repeat("h", 64<<10)}, new(apitest.Daemon).Mux(),
			noWarning)
	}()
	time.Sleep(20 * time.Millisecond)
	cancel()
	select {
	case <-done:
	case <-time.After(5 * time.Second):
		t.Fatal("serveSession still writes")
	}
}

type stuckPort struct{ never chan struct{} }

func (s stuckPort) Write([]byte) (int, error) { <-s.never; return 0, io.ErrClosedPipe }
func (s stuckPort) Read([]byte) (int, error)  { time.Sleep(time.Millisecond); return 0, nil }

func TestThePortIsNeitherInheritedNorLocked(t *testing.T) {
	p := newPTY(t)
	console(t, p.device, "OPERATOR", &apitest.Daemon{})
	p.expect(prompt)
	out, err := exec.Command("ls", "-l", "/proc/self/fd").CombinedOutput()
	if err != nil {
		t.Fatal(err)
	}
	if strings.Contains(string(out), p.device+"\n") {
		t.Errorf("a child has the port open:\n%s", out)
	}
	fd, err := unix.Open(p.device, unix.O_RDWR|unix.O_NOCTTY|unix.O_CLOEXEC, 0)
	if err != nil {
		t.Fatalf("open the port again: %v; a crashed daemon would lock its successor out", err)
	}
	defer unix.Close(fd)
	exclusive, err := unix.IoctlGetInt(fd, unix.TIOCGEXCL)
	if err != nil || exclusive != 0 {
		t.Errorf("TIOCGEXCL = %d, %v; want 0", exclusive, err)
	}
}

func TestPartialWritesAreRetried(t *testing.T) {
	var got []byte
	o := newOutbox(writerFunc(func(b []byte) (int, error) {
		n := min(len(b), 7)
		got = append(got, b[:n]...)
		return n, nil
	}))
	text := strings.Repeat("a line\n", 500)
	if n, err := o.Write([]byte(text)); n != len(text) || err != nil {
		t.Fatalf("Write() = %d, %v; want %d", n, err, len(text))
	}
	for len(o.queue) > 0 {
		time.Sleep(time.Millisecond)
	}
	time.Sleep(10 * time.Millisecond)
	o.stop()
	<-o.done
	if want := strings.ReplaceAll(text, "\n", "\r\n"); string(got) != want {
		t.Errorf("the port got %d bytes; want %d with CR LF", len(got), len(want))
	}
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(b []byte) (int, error) { return f(b) }
