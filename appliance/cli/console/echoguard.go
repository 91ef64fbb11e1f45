package console

import (
	"bytes"
	"io"
	"time"

	"bumpless/appliance/cli/commands"
)

// chatter ends the talk with what is no person: another console that is cabled
// to this one, or a line that echoes. Each answer would be answered, for ever.
//
// Everything that is said in reply to what is no command costs its bytes. When
// they are used up the console neither listens nor speaks until the line has
// been quiet for a moment, or somebody presses Ctrl-C, which no console says. A
// command that is understood gives them all back.
type chatter struct {
	said   int // bytes, since a command was understood
	silent bool
	heard  time.Time // the last byte
}

const (
	// maxChatter is some 40 mistyped lines in a row.
	maxChatter = 4096
	// wakeChatter is left to whoever types after the silence.
	wakeChatter = 1024
	// quietTime is longer than the gaps of a machine that talks, and no longer than
	// a person waits before the next try.
	quietTime = time.Second
)

// hears takes the bytes that came at now. It returns those that count, and
// whether the console wakes up with them.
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

// says takes note of n bytes, and tells whether they are the last for now.
func (c *chatter) says(n int) (last bool) {
	c.said += n
	last = !c.silent && c.said > maxChatter
	c.silent = c.silent || last
	return last
}

// understood: a person, or a program that knows the commands.
func (c *chatter) understood() { c.said = 0 }

// spent n bytes on what may be no person.
func (s *session) spent(n int) {
	if s.talk.says(n) {
		_, _ = io.WriteString(s.out, "\nToo much came that is no command: does this line echo, or lead to another console? Ctrl-C, or a pause of 1 s, wakes this one.\n")
	}
}

// judge the command that has ended.
func (s *session) judge() {
	if s.status == commands.Misused {
		s.spent(s.said)
		return
	}
	s.understood()
}

// understood: somebody is there.
func (s *session) understood() {
	s.talk.understood()
	s.active = time.Now()
}

// countingWriter counts the bytes that pass.
type countingWriter struct {
	to io.Writer
	n  int
}

func (c *countingWriter) Write(p []byte) (int, error) {
	c.n += len(p)
	return c.to.Write(p)
}
