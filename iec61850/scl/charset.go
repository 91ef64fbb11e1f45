package scl

import (
	"bufio"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"
)

// charsetReader converts a file in a single-byte encoding to UTF-8. It reads all such encodings as ISO-8859-1. They
// differ only outside ASCII, and IEC 61850-6 restricts names and references to ASCII.
func charsetReader(charset string, r io.Reader) (io.Reader, error) {
	name := strings.NewReplacer("-", "", "_", "").Replace(strings.ToLower(charset))
	if name == "utf8" {
		return r, nil
	}
	for _, prefix := range []string{"iso8859", "latin", "windows125", "cp125", "usascii", "ascii"} {
		if strings.HasPrefix(name, prefix) {
			return &latin1{from: bufio.NewReader(r)}, nil
		}
	}
	return nil, fmt.Errorf("the encoding %.40q is not supported: save the file as UTF-8 or ISO-8859-1", charset)
}

// latin1 is a reader that converts ISO-8859-1 to UTF-8.
type latin1 struct {
	from    *bufio.Reader
	pending []byte // the converted bytes that Read has not returned yet
	buffer  [2]byte
}

func (l *latin1) Read(p []byte) (n int, err error) {
	for n < len(p) {
		if len(l.pending) == 0 {
			b, err := l.from.ReadByte()
			if err != nil {
				return n, err
			}
			l.pending = utf8.AppendRune(l.buffer[:0], rune(b))
		}
		p[n], l.pending = l.pending[0], l.pending[1:]
		n++
	}
	return n, nil
}
