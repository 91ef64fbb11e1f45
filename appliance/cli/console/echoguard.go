package console

import (
	"bytes"
	"io"
	"time"

	"bumpless/appliance/cli/commands"
)

// chatter breaks the endless loop that arises if the serial line echoes, or is cabled to another console: each reply
// would be read as input and get another reply.
//
// Output that does not follow a valid command counts against a byte budget. When the budget is used up, the console
// ignores input and sends nothing. It resumes after quietTime without input, or on Ctrl-C, which no console sends. A
// valid command resets the budget.
type chatter struct {
	said   int // bytes sent since the last valid command
	silent bool
	heard  time.Time // when the last byte arrived
}

const (
	// maxChatter is the output budget in bytes. It allows about 40 mistyped lines in a row.
	maxChatter = 4096
	// wakeChatter is the output budget in bytes after the console has resumed.
	wakeChatter = 1024
	// quietTime is longer than the gaps in a machine's output, and no longer than a user waits before retrying.
	quietTime = time.Second
)

// hears filters the input that arrived at now. It returns the bytes to process, and reports whether they make a muted
// console resume.
func (c *chatter) hears(now time.Time, input []byte) (counts []byte, wakes bool) {
	quiet := now.Sub(c.heard) >= quietTime
	c.heard = now
	if !c.silent {
		return input, false
	}
	pressed := bytes.IndexByte(input, ctrlC)
	if !quiet && pressed < 0 {
		return nil, false
	}
	c.silent, c.said = false, maxChatter-wakeChatter
	return input[pressed+1:], true
}

// says counts n bytes of output and reports whether they have just exhausted the budget.
func (c *chatter) says(n int) (last bool) {
	c.said += n
	last = !c.silent && c.said > maxChatter
	c.silent = c.silent || last
	return last
}

// understood resets the budget after a valid command.
func (c *chatter) understood() { c.said = 0 }

// spent counts n bytes of output against the budget, and prints a notice if that mutes the console.
func (s *session) spent(n int) {
	if s.talk.says(n) {
		_, _ = io.WriteString(s.out, "\nToo much invalid input: this line may echo, or lead to another console. Press Ctrl-C or wait 1 s to continue.\n")
	}
}

// judge updates the output budget after a command has ended: only the output of a usage error counts against it.
func (s *session) judge() {
	if s.status == commands.Misused {
		s.spent(s.said)
		return
	}
	s.understood()
}

// understood records that a user is active: it resets the output budget and the idle time.
func (s *session) understood() {
	s.talk.understood()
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
