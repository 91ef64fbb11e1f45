package console

// Bytes of telnet (RFC 854), which reach the port through a terminal server that
// passes everything on.
const (
	telnetEnd    = 0xf0 // SE
	telnetBegin  = 0xfa // SB: up to SE
	telnetWill   = 0xfb // WILL, WONT, DO, DONT: one option follows
	telnetDont   = 0xfe
	telnetEscape = 0xff // IAC
)

// sequence drops what a terminal sends by itself: flow control, keep-alives, the
// sequences of arrow and function keys and its answers (ECMA-48, 5.4 and 5.6),
// and telnet's commands. An Escape before other text is dropped alone: people
// press it to be sure.
type sequence struct {
	in part
	up bool // the sequence that has ended was that of the arrow up
}

// part of a sequence that was read.
type part int

const (
	outside     part = iota
	escaped          // ESC
	arrow            // ESC [: parameters, then a final character
	parameters       // the same, behind the first parameter
	application      // ESC O: one character
	linuxKey         // ESC [ [: one character
	stringText       // ESC ] or ESC P: up to BEL or ESC \
	telnet           // IAC
	telnetOne        // one option
	telnetMany       // options up to SE
)

// skip tells whether b is no text and no key of a person.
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
		if b == telnetEnd || b == '\r' { // an Enter is never lost
			s.in = outside
		}
		return b != '\r'
	}
	switch {
	case b == 0 || b == xon || b == xoff:
		return true // telnet sends Enter as CR NUL, serial over LAN keeps itself alive with NUL
	case b == telnetEscape:
		s.in = telnet
		return true
	case b == escape:
		s.in = escaped
		return true
	case s.in == outside:
		return false
	case b < ' ' || b > '~': // a control character is never lost in a sequence
		ends := s.in == stringText && b == bell
		s.in = outside
		return ends
	}
	return s.text(b)
}

// text is a printable character within a sequence.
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
