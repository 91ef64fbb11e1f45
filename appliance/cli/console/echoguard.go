package console

import (
	"bytes"
	"io"
	"time"

	"bumpless/appliance/cli/commands"
)

// echoGuard breaks the endless loop that arises if the serial line echoes, or is cabled to another console: each reply
// would be read as input and get another reply.
//
// Output that does not follow a valid command counts against a byte budget. When the budget is used up, the console
// ignores input and sends nothing. It resumes after quietTime without input, or on Ctrl-C, which no console sends. A
// valid command resets the budget.
type echoGuard struct {
	sent      int // bytes sent since the last valid command
	muted     bool
	lastInput time.Time // when the last byte arrived
}

const (
	// outputBudget is the output budget in bytes. It allows about 40 mistyped lines in a row.
	outputBudget = 4096
	// resumeBudget is the output budget in bytes after the console has resumed.
	resumeBudget = 1024
	// quietTime is longer than the gaps in a machine's output, and no longer than a user waits before retrying.
	quietTime = time.Second
)

// filterInput filters the input that arrived at now. It returns the bytes to process, and reports whether they make a
// muted console resume.
func (c *echoGuard) filterInput(now time.Time, input []byte) (counts []byte, wakes bool) {
	quiet := now.Sub(c.lastInput) >= quietTime
	c.lastInput = now
	if !c.muted {
		return input, false
	}
	pressed := bytes.IndexByte(input, ctrlC)
	if !quiet && pressed < 0 {
		return nil, false
	}
	c.muted, c.sent = false, outputBudget-resumeBudget
	return input[pressed+1:], true
}

// countOutput counts n bytes of output and reports whether they have just exhausted the budget.
func (c *echoGuard) countOutput(n int) (last bool) {
	c.sent += n
	last = !c.muted && c.sent > outputBudget
	c.muted = c.muted || last
	return last
}

// reset resets the budget after a valid command.
func (c *echoGuard) reset() { c.sent = 0 }

// countOutput counts n bytes of output against the budget, and prints a notice if that mutes the console.
func (s *session) countOutput(n int) {
	if s.guard.countOutput(n) {
		_, _ = io.WriteString(s.out,
			"\nToo much invalid input: this line may echo, or lead to another console. "+
				"Press Ctrl-C or wait 1 s to continue.\n")
	}
}

// accountCommand updates the output budget after a command has ended: only the output of a usage error counts against
// it.
func (s *session) accountCommand() {
	if s.status == commands.Misused {
		s.countOutput(s.written)
		return
	}
	s.markActive()
}

// markActive records that a user is active: it resets the output budget and the idle time.
func (s *session) markActive() {
	s.guard.reset()
	s.active = time.Now()
}

// countingWriter counts the bytes written through it.
type countingWriter struct {
	to io.Writer
	n  int
}

func (c *countingWriter) Write(p []byte) (int, error) {
	c.n += len(p)
	return c.to.Write(p)
}
