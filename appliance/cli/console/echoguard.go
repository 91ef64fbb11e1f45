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
	// outputBudget is how many bytes the console may print without a valid command before it assumes an echo loop and
	// mutes itself. It allows about 40 mistyped lines in a row.
	outputBudget = 4096
	// resumeBudget replaces outputBudget after a console that muted itself because of an echo loop has resumed.
	resumeBudget = 1024
	// quietTime is how long the input must pause before a muted console resumes. It is longer than the pauses in
	// another machine's output, and no longer than a user waits before retrying.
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

// countOutput counts n bytes of output, and reports whether they have just reached the limit at which the console
// assumes an echo loop and mutes itself.
func (c *echoGuard) countOutput(n int) (last bool) {
	c.sent += n
	last = !c.muted && c.sent > outputBudget
	c.muted = c.muted || last
	return last
}

// reset clears the count of output bytes after a valid command, which shows that the input is not an echo.
func (c *echoGuard) reset() { c.sent = 0 }

// countOutput counts n bytes of output towards the limit that detects an echo loop. It prints a notice if the console
// mutes itself as a result.
func (s *session) countOutput(n int) {
	if s.guard.countOutput(n) {
		_, _ = io.WriteString(s.out,
			"\nToo much invalid input: this line may echo, or lead to another console. "+
				"Press Ctrl-C or wait 1 s to continue.\n")
	}
}

// accountCommand updates the detection of echo loops after a command has ended. Only the output of a usage error counts
// towards the limit at which the console mutes itself.
func (s *session) accountCommand() {
	if s.status == commands.Misused {
		s.countOutput(s.written)
		return
	}
	s.markActive()
}

// markActive records that a user is active. It resets the idle time and the byte count that detects echo loops.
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
