package console

import (
	"fmt"
	"math/bits"
	"strings"
	"testing"
)

// typeKeys feeds keys to an editor and returns the completed lines and the echo. A rejected line is "!reason".
func typeKeys(keys string) (lines []string, echo string) {
	var e editor
	for _, b := range []byte(keys) {
		stroke, back := e.put(b)
		echo += back
		switch stroke {
		case enter:
			line, err := e.take()
			if err != nil {
				line = "!" + err.Error()
			}
			lines = append(lines, line)
		case cancel:
			lines = append(lines, "^C")
		case finish:
			lines = append(lines, "^D")
		case complete, redraw:
			lines = append(lines, "?")
		case typed:
		}
	}
	return lines, echo
}

func TestKeysMakeLines(t *testing.T) {
	noText := func(r rune) string {
		return fmt.Sprintf("!the line contained %+q, which is not ASCII, and was not executed", r)
	}
	for _, c := range []struct{ what, keys, want string }{
		{"CR", "status\r", "status"},
		{"LF", "status\n", "status"},
		{"CR LF ends one line", "a\r\nb\r\n", "a|b"},
		{"two CRs end two lines", "a\r\rb\r", "a||b"},
		{"backspace and rubout", "ab\bc\x7fd\r", "ad"},
		{"backspace at the start", "\b\x7fa\r", "a"},
		{"Ctrl-U", "drain host-a\x15guests\r", "guests"},
		{"Ctrl-C", "drain\x03guests\r", "^C|guests"},
		{"Ctrl-D on an empty line", "\x04", "^D"},
		{"Ctrl-D within a line", "a\x04b\r", "ab"},
		{"Ctrl-W", "drain host-a  \x17host-b\r", "drain host-b"},
		{"Ctrl-W in the first word", "drain\x17\x17guests\r", "guests"},
		{"Tab and Ctrl-L", "a\t\x0cb\r", "?|?|ab"},
		{"keys that move a cursor elsewhere", "\x01gue\x02sts\x05\r", "guests"},
		{"arrow keys", "a\x1b[A\x1b[1;5Cb\x1bOPc\r", "abc"},
		{"Enter after a lone escape", "a\x1b\rb\r", "a|b"},
		{"Ctrl-C within a sequence", "\x1b[1\x03a\r", "^C|a"},
		{"Enter of telnet", "a\r\x00b\r\x00", "a|b"},
		{"keep-alives", "\x00gue\x00sts\r\x00", "guests"},
		{"flow control", "\x13\x11gue\x13\x11sts\r", "guests"},
		{"the arrow up", "status\rguests\r\r\x1b[A\rx\x1bOA\b\r", "status|guests||guests|guest"},
		{"the arrow up before any line", "\x1b[A\x1b[3~\x1b[H\x1b[15~guests\r", "guests"},
		{"the arrow up, once", "\x1b[Astatus\r\x00\x00\x00x\r", "status|x"},
		{"F1 of the Linux console behind a line", "status\r\x1b[[A\r", "status|"},
		{"F1 of the Linux console", "\x1b[[Aguests\r", "guests"},
		{"a terminal's answers", "\x1b[?1;2c\x1b[24;80R\x1b]11;rgb:0/0/0\x07gue\x1bP1$r0m\x1b\\sts\r", "guests"},
		{"a bracketed paste", "\x1b[200~guests\x1b[201~\r", "guests"},
		{"Escape before text", "\x1bguests\r", "guests"},
		{"telnet's options", "\xff\xfd\x03\xff\xfb\x00\xff\xfa\x18\x00vt100\xff\xf0guests\r", "guests"},
		{"Enter within telnet's options", "\xff\xfa\x18\rguests\r", "|guests"},
		{"a terminal set to 7E1", withParity("drain hosr\bt-a\r") + withParity("guests\r") + "status\r" + "guests\r",
			"drain host-a|guests|!the line contained a byte with a wrong parity and was not executed|guests"},
		{"a no-break space", "drain\u00a0host-a\r", "drain host-a"},
		{"a character with 0x8d in it", "m\u010d\r", noText('\u010d')},
		{"UTF-8", "move m\u00e4in\r", noText('\u00e4')},
		{"UTF-8 that is erased", "move m\u00e4\bain1\r", "move main1"},
		{"a typographic dash", "drain host-a \u2013-dry-run\r", noText('\u2013')},
		{"a control character", "drain\x1c host-a\r", "!the line contained a control character and was not executed"},
		{"damage is gone with Ctrl-U", "a\x1c\x15b\r", "b"},
		{"damage ends with the line", "\xfe\rstatus\r", noText('\ufffd') + "|status"},
		{"the longest line", strings.Repeat("x", maxLine) + "\r", strings.Repeat("x", maxLine)},
		{"one byte more", strings.Repeat("x", maxLine+1) + "\rok\r",
			"!the line contained more than 512 characters and was not executed|ok"},
		{"backspace does not repair a truncated line", strings.Repeat("x", maxLine+1) + "\b\b\r",
			"!the line contained more than 512 characters and was not executed"},
	} {
		if got, _ := typeKeys(c.keys); strings.Join(got, "|") != c.want {
			t.Errorf("%s: %q = %q; want %q", c.what, c.keys, got, c.want)
		}
	}
}

// withParity returns the bytes that a terminal set to 7E1 sends for keys.
func withParity(keys string) string {
	b := []byte(keys)
	for i, c := range b {
		if bits.OnesCount8(c)%2 != 0 {
			b[i] |= 0x80
		}
	}
	return string(b)
}

func FuzzEditor(f *testing.F) {
	f.Add([]byte("move main1 host-b\r\n"))
	f.Add([]byte("\x1b[1;5Aab\b\x7f\x15\x03\x04\x00\xff\r"))
	f.Add([]byte(strings.Repeat("\x1b[", 40) + "drain 'a b\" \r"))
	f.Fuzz(func(t *testing.T, keys []byte) {
		lines, echo := typeKeys(string(keys))
		for _, line := range lines {
			if !strings.HasPrefix(line, "!") && len(line) > maxLine {
				t.Fatalf("a line of %d bytes; want at most %d", len(line), maxLine)
			}
			words, err := split(line)
			if err == nil && len(words) > maxLine {
				t.Fatalf("%d words", len(words))
			}
		}
		if strings.ContainsAny(echo, "\x1b\x00") {
			t.Fatalf("echo = %q; want no control sequence sent back", echo)
		}
	})
}
