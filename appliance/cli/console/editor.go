package console

import (
	"bytes"
	"fmt"
	"math/bits"
	"slices"
	"strings"
	"unicode/utf8"
)

// maxLine is the maximum length of a line on the serial console, in bytes.
const maxLine = 512

// Control characters that a terminal sends.
const (
	ctrlA     = 0x01
	ctrlB     = 0x02
	ctrlC     = 0x03
	ctrlD     = 0x04
	ctrlE     = 0x05
	ctrlF     = 0x06
	bell      = 0x07
	backspace = 0x08
	tab       = 0x09
	ctrlK     = 0x0b
	ctrlL     = 0x0c
	ctrlN     = 0x0e
	ctrlP     = 0x10
	xon       = 0x11
	xoff      = 0x13
	ctrlU     = 0x15
	ctrlW     = 0x17
	escape    = 0x1b
	rubout    = 0x7f
	evenCR    = 0x8d // CR of a terminal that is set to 7E1
)

const eraseOne = "\b \b"

// stroke is the action that an input byte asks of the session.
type stroke int

const (
	typed    stroke = iota // the line is not complete yet
	enter                  // the line is complete: see take
	cancel                 // Ctrl-C
	finish                 // Ctrl-D on an empty line
	complete               // Tab
	redraw                 // Ctrl-L
)

// editor keeps the line that is being typed. Its memory is bounded by maxLine.
//
// A line that has lost a byte, because it was too long or contained a control character, is not executed. "drain host-a
// --dry-run" with its end cut off would be a different command.
type editor struct {
	line    []byte
	damage  string // why the line must not be executed; "" if it is intact
	afterCR bool   // the LF of CR LF does not end another line
	skipped sequence
	before  string // the previous line, which the up arrow recalls
	hidden  bool   // do not echo the input, which is a password
	// sevenBit is true if the terminal is set to 7E1, so that the highest bit of each byte is parity.
	sevenBit bool
}

// put processes one input byte. It returns the resulting action and the text to echo.
func (e *editor) put(b byte) (stroke, string) {
	b = e.withoutParity(b)
	if e.skipped.skip(b) {
		return typed, e.recall()
	}
	afterCR := e.afterCR
	e.afterCR = b == '\r'
	switch b {
	case '\n', '\r':
		if b == '\n' && afterCR {
			return typed, ""
		}
		return enter, "\r\n"
	case tab:
		return complete, ""
	case ctrlL:
		return redraw, ""
	case ctrlC:
		e.clear()
		return cancel, "^C\r\n"
	case ctrlD:
		if len(e.line) == 0 && e.damage == "" {
			return finish, "\r\n"
		}
		return typed, string(rune(bell))
	case backspace, rubout:
		return typed, e.erase(1)
	case ctrlW:
		kept := bytes.LastIndexByte(bytes.TrimRight(e.line, " "), ' ') + 1
		return typed, e.erase(utf8.RuneCount(e.line[kept:]))
	case ctrlU:
		e.damage = ""
		return typed, e.erase(utf8.RuneCount(e.line))
	case ctrlA, ctrlB, ctrlE, ctrlF, ctrlK, ctrlN, ctrlP:
		return typed, "" // cursor movement is not supported
	}
	return typed, e.add(b)
}

// withoutParity strips the parity bit from b if the terminal is set to 7E1. It detects that setting from the parity bit
// of each Enter key.
func (e *editor) withoutParity(b byte) byte {
	odd := func(b byte) bool { return bits.OnesCount8(b)%2 != 0 }
	switch {
	case e.sevenBit && b == '\r':
		e.sevenBit = false
	case e.sevenBit && odd(b):
		e.damage = "a byte with a wrong parity"
	case e.sevenBit:
		return b & 0x7f
	case b == evenCR && !slices.ContainsFunc(e.line, odd): // otherwise b is part of a UTF-8 character
		typed := e.line
		*e = editor{sevenBit: true, damage: e.damage, before: e.before, hidden: e.hidden}
		for _, b := range typed {
			e.put(b)
		}
		return '\r'
	}
	return b
}

func (e *editor) add(b byte) string {
	if b < ' ' {
		e.damage = "a control character"
		return string(rune(bell))
	}
	if len(e.line) == maxLine {
		e.damage = "more than 512 characters"
		return string(rune(bell))
	}
	e.line = append(e.line, b)
	return visible([]byte{b})
}

// visible returns line without the bytes that an 8-bit terminal treats as control characters.
func visible(line []byte) string {
	return string(slices.DeleteFunc(slices.Clone(line), func(b byte) bool { return b >= 0x80 && b < 0xa0 }))
}

// erase removes up to n characters from the end of the line and returns the text to echo.
func (e *editor) erase(n int) string {
	erased := 0
	for ; erased < n && len(e.line) > 0; erased++ {
		_, size := utf8.DecodeLastRune(e.line)
		e.line = e.line[:len(e.line)-size]
	}
	return strings.Repeat(eraseOne, erased)
}

// recall replaces the line with the previous line if the up arrow was pressed. It returns the text to echo.
func (e *editor) recall() string {
	if !e.skipped.up || e.before == "" {
		return ""
	}
	e.damage = ""
	echo := e.erase(utf8.RuneCount(e.line)) + e.before
	e.line = append(e.line, e.before...)
	return echo
}

func (e *editor) clear() { e.line, e.damage = e.line[:0], "" }

// take returns the completed line and starts a new one. It converts no-break spaces, which text pasted from a web page
// can contain, to spaces.
func (e *editor) take() (string, error) {
	line, damage := strings.ReplaceAll(string(e.line), "\u00a0", " "), e.damage
	e.clear()
	if damage != "" {
		return "", fmt.Errorf("the line contained %s and was not executed", damage)
	}
	for _, r := range line {
		if r >= utf8.RuneSelf {
			return "", fmt.Errorf("the line contained %+q, which is not ASCII, and was not executed", r)
		}
	}
	if line != "" {
		e.before = line
	}
	return line, nil
}
