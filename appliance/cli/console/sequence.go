package console

// Telnet command bytes (RFC 854). They reach the port if a terminal server does not filter them.
const (
	telnetEnd    = 0xf0 // SE
	telnetBegin  = 0xfa // SB: up to SE
	telnetWill   = 0xfb // WILL, WONT, DO, DONT: one option follows
	telnetDont   = 0xfe
	telnetEscape = 0xff // IAC
)

// sequence filters out the bytes that are not typed text: flow control, keep-alives, the escape sequences of arrow
// keys, function keys and terminal reports (ECMA-48, 5.4 and 5.6), and telnet commands. If ordinary text follows an
// Escape, only the Escape is dropped, because users often press it before they type.
type sequence struct {
	in part
	up bool // the sequence that has just ended was the up arrow
}

// part is the parser's state within a sequence.
type part int

const (
	outside     part = iota
	escaped          // ESC
	arrow            // ESC [: parameters, then a final character
	parameters       // ESC [ after the first parameter
	application      // ESC O: one character
	linuxKey         // ESC [ [: one character
	stringText       // ESC ] or ESC P: up to BEL or ESC \
	telnet           // IAC
	telnetOne        // one option
	telnetMany       // options up to SE
)

// skip consumes b and reports whether the editor should ignore it.
func (s *sequence) skip(b byte) bool {
	s.up = false
	switch s.in {
	case telnet:
		s.in = outside
		if b == telnetBegin {
			s.in = telnetMany
		} else if b >= telnetWill && b <= telnetDont {
			s.in = telnetOne
		}
		return true
	case telnetOne:
		s.in = outside
		return true
	case telnetMany:
		if b == telnetEnd || b == '\r' { // never swallow an Enter
			s.in = outside
		}
		return b != '\r'
	}
	switch {
	case b == 0 || b == xon || b == xoff:
		return true // telnet sends Enter as CR NUL; serial over LAN sends NUL as a keep-alive
	case b == telnetEscape:
		s.in = telnet
		return true
	case b == escape:
		s.in = escaped
		return true
	case s.in == outside:
		return false
	case b < ' ' || b > '~': // a control character ends the sequence and is kept
		ends := s.in == stringText && b == bell
		s.in = outside
		return ends
	}
	return s.text(b)
}

// text consumes a printable character within a sequence and reports whether the editor should ignore it.
func (s *sequence) text(b byte) bool {
	in := s.in
	s.in = outside
	s.up = b == 'A' && (in == arrow || in == application)
	switch {
	case in == stringText:
		s.in = stringText
	case in == escaped && b == '[':
		s.in = arrow
	case in == escaped && b == 'O':
		s.in = application
	case in == arrow && b == '[':
		s.in = linuxKey
	case in == escaped && (b == ']' || b == 'P'):
		s.in = stringText
	case in == escaped:
		return b == '\\'
	case (in == arrow || in == parameters) && b < 0x40:
		s.in = parameters
	}
	return true
}
