package xen

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"time"
)

// xl is an xl process that runs for the duration of a move.
type xl struct {
	cmd    *exec.Cmd
	stderr lastLine
	gone   chan struct{} // closed when it has ended
}

// OutputWait is how long to wait, after xl exits, for its children to close the output that they have inherited. An
// example is a disk hotplug script that hangs.
const OutputWait = time.Second

// MaxOutput is the size limit, in bytes, of the output of an xl query.
const MaxOutput = 1 << 20

// Output is a buffer for xl's output. Writes beyond MaxOutput fail.
type Output struct{ text bytes.Buffer }

func (o *Output) Write(b []byte) (int, error) {
	if o.text.Len()+len(b) > MaxOutput {
		return 0, fmt.Errorf("the output exceeds %d bytes", MaxOutput)
	}
	return o.text.Write(b)
}

func (o *Output) String() string { return o.text.String() }

// startXL starts xl in its own session, so that it outlives this process. The package documentation describes what xl
// does if this process dies.
func startXL(prepare func(*exec.Cmd), args ...string) (*xl, error) {
	x := &xl{cmd: exec.Command("xl", args...), gone: make(chan struct{})}
	x.cmd.Stderr, x.cmd.WaitDelay = &x.stderr, OutputWait
	x.cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	prepare(x.cmd)
	if err := x.cmd.Start(); err != nil {
		return nil, fmt.Errorf("start xl: %w", err)
	}
	go func() {
		_ = x.cmd.Wait() // the outcome comes from xl's messages and the domain's state
		close(x.gone)
	}()
	return x, nil
}

// ended returns the error for an unexpected exit of xl, with the last line that xl printed.
func (x *xl) ended(doing string) error {
	return fmt.Errorf("xl ended while %s: %s", doing, x.stderr.text())
}

// lastLine is a writer that copies xl's output to standard error, and remembers the last line.
type lastLine struct {
	mu   sync.Mutex
	line string
}

func (l *lastLine) Write(b []byte) (int, error) {
	_, _ = os.Stderr.Write(b) // standard error is the migrator's log
	l.mu.Lock()
	defer l.mu.Unlock()
	if lines := strings.FieldsFunc(string(b), func(r rune) bool { return r == '\n' || r == '\r' }); len(lines) > 0 {
		l.line = lines[len(lines)-1]
	}
	return len(b), nil
}

func (l *lastLine) text() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.line == "" {
		return "no output"
	}
	return l.line
}

// running returns an error unless the domain is running. It parses the output of `xl list`:
//
//	Name    ID   Mem VCPUs	State	Time(s)
//	g1       1   128     1	-b----	   3.2
func running(ctx context.Context, domain string) error {
	c := exec.CommandContext(ctx, "xl", "list", domain)
	var out, stderr Output
	c.Stdout, c.Stderr, c.WaitDelay = &out, &stderr, OutputWait
	if err := c.Run(); err != nil {
		return fmt.Errorf("xl list %s: %w: %.500s", domain, err, strings.TrimSpace(stderr.String()))
	}
	lines := strings.Split(strings.TrimSpace(out.String()), "\n")
	words := strings.Fields(lines[len(lines)-1])
	if len(lines) != 2 || len(words) != 6 || len(words[4]) != 6 {
		return fmt.Errorf("xl list %s: cannot parse the output: %.500q", domain, out.String())
	}
	for _, not := range [][2]string{
		{"c", "crashed"},
		{"d", "being destroyed"},
		{"s", "suspended or shut down"},
		{"p", "paused"},
	} {
		if strings.Contains(words[4], not[0]) {
			return fmt.Errorf("the guest is %s: only a running guest is moved", not[1])
		}
	}
	return nil
}
