package output

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"time"

	"bumpless/appliance/api"
)

// JSONVersion is the version of the --json output format.
const JSONVersion = 1

// Minimum intervals between updates of a live progress line. A terminal can show ten a second. Plain output gets one a
// second: that is a readable rate, and a line of 100 bytes takes 0.1 s at 9600 baud.
const (
	rewriteInterval = 100 * time.Millisecond
	plainInterval   = time.Second
)

// Screen receives the output of a command. It is not safe for concurrent use.
type Screen struct {
	Out io.Writer
	// Command is the name of the top-level command, which labels each line of JSON.
	Command string
	// Rewrite is true if Out is a terminal that understands CR and "erase line". Columns is then its width.
	Rewrite bool
	Columns int
	// Now returns the current time. It limits the rate of live lines.
	Now func() time.Time

	shown    bool // the cursor is at the end of a live line
	lastKey  string
	lastText string // "" after a line that is not live
	lastLive time.Time
}

// Printf formats and prints text. It replaces control characters, because text from other hosts or guests is untrusted.
func (s *Screen) Printf(format string, args ...any) { s.Print(fmt.Sprintf(format, args...)) }

// Print is Printf without a format.
func (s *Screen) Print(text string) {
	s.EndLive()
	s.lastText = ""
	s.write(printable(text))
}

// Write makes a Screen an io.Writer, for tables and help.
func (s *Screen) Write(p []byte) (int, error) {
	s.Print(string(p))
	return len(p), nil
}

// Live prints a progress line that the next line with the same key overwrites. If Out is not a terminal, it prints
// ordinary lines, at most one each plainInterval, and no text twice in a row. prefix precedes text, and is not
// compared.
func (s *Screen) Live(key, prefix, text string) {
	every := plainInterval
	if s.Rewrite {
		every = rewriteInterval
	}
	if key == s.lastKey && s.Now().Sub(s.lastLive) < every || text == s.lastText && !s.Rewrite {
		return
	}
	s.lastKey, s.lastText, s.lastLive = key, text, s.Now()
	text = printable(prefix + text)
	if !s.Rewrite {
		s.write(text + "\n")
		return
	}
	if r := []rune(text); len(r) >= s.Columns && s.Columns > 0 {
		text = string(r[:s.Columns-1])
	}
	s.write("\r\x1b[K" + text)
	s.shown = true
}

// EndLive ends the current live line, so that later output does not overwrite it.
func (s *Screen) EndLive() {
	if s.shown {
		s.write("\n")
		s.shown = false
	}
}

// write ignores errors. They mean that the reader has gone, which does not affect a request that was already sent.
func (s *Screen) write(text string) { _, _ = io.WriteString(s.Out, text) }

// printable replaces control characters except the end of a line.
func printable(text string) string {
	clean := []rune(text)
	for i, r := range clean {
		if r != '\n' && (r < ' ' || r >= 0x7f && r < 0xa0) {
			clean[i] = '?'
		}
	}
	return string(clean)
}

// Emit writes one line of --json output, with value under the key kind.
func (s *Screen) Emit(kind string, value any) error {
	return s.emit("", kind, value)
}

// EmitAsOf is like Emit, and adds the leader and the Raft log index, which show how current the value is.
func (s *Screen) EmitAsOf(of api.Status, kind string, value any) error {
	return s.emit(fmt.Sprintf(`"leader":%s,"index":%d,`, quoted(of.Leader), of.Index), kind, value)
}

// emit writes one line of --json output. prefix holds extra encoded fields, which precede the value.
func (s *Screen) emit(prefix, kind string, value any) error {
	b, err := json.Marshal(value)
	if err != nil {
		return fmt.Errorf("%s: encode the result: %w", s.Command, err)
	}
	var line bytes.Buffer
	fmt.Fprintf(&line, `{"version":%d,"command":%s,%s%s:%s}`+"\n", JSONVersion, quoted(s.Command), prefix,
		quoted(kind), b)
	_, err = s.Out.Write(line.Bytes())
	return err
}

func quoted(text string) []byte {
	b, _ := json.Marshal(text) // a string always encodes
	return b
}
