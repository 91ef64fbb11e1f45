package ber

import (
	"errors"
	"slices"
)

const (
	// maxIndefinite limits the nesting of indefinite lengths. The end of such a value is searched once for each level.
	maxIndefinite = 32
	// maxTagBytes limits the length of a tag.
	maxTagBytes = 4
	// indefinite is the length that header returns for the indefinite form.
	indefinite = -1
)

// NewFullReader returns a Reader that also accepts indefinite lengths (X.690, 8.1.3.6) and tags of several bytes
// (8.1.2.4), at all levels. Element.Tag is the first byte of such a tag, which no single-byte tag equals.
func NewFullReader(data []byte) *Reader { return &Reader{data: data, full: true} }

func (r *Reader) nextFull() (Element, error) {
	rest := r.data[r.pos:]
	head, length, err := header(rest)
	end := head + length
	if err == nil && length == indefinite {
		length, err = indefiniteLength(rest[head:])
		end = head + length + 2
	}
	if err != nil {
		return Element{}, r.fail("element", err)
	}
	e := Element{Tag: rest[0], Offset: r.base + r.pos + head, Value: rest[head : head+length : head+length], full: true}
	r.pos += end
	return e, nil
}

// header returns the size of the tag and length at the start of b, and the length. A definite length fits into b.
func header(b []byte) (head, length int, err error) {
	head = 1
	for more := len(b) > 0 && b[0]&0x1f == 0x1f; more && head < len(b); head++ {
		if head == maxTagBytes {
			return 0, 0, errors.New("the tag is too long")
		}
		more = b[head]&0x80 != 0
	}
	if head >= len(b) {
		return 0, 0, ErrTruncated
	}
	length, head = int(b[head]), head+1
	if length == 0x80 {
		if b[0]&0x20 == 0 {
			return 0, 0, errors.New("a primitive value has an indefinite length")
		}
		return head, indefinite, nil
	}
	if length > 0x80 {
		n := length & 0x7f
		for length = 0; n > 0; n, head = n-1, head+1 {
			if head == len(b) || length > len(b)>>8 {
				return 0, 0, ErrTruncated
			}
			length = length<<8 | int(b[head])
		}
	}
	if length > len(b)-head {
		return 0, 0, ErrTruncated
	}
	return head, length, nil
}

// indefiniteLength returns the number of bytes in b before the end-of-contents mark of the value that b starts in.
func indefiniteLength(b []byte) (int, error) {
	for pos, depth := 0, 1; depth <= maxIndefinite; {
		head, length, err := header(b[pos:])
		switch {
		case err != nil:
			return 0, err
		case length == indefinite:
			depth, length = depth+1, 0
		case b[pos] == 0 && head+length == 2:
			if depth--; depth == 0 {
				return pos, nil
			}
		}
		pos += head + length
	}
	return 0, errors.New("indefinite lengths are nested too deeply")
}

// Find returns the first element inside e that has the tag. ok is false if there is none before the end of e or before
// a malformed element.
func (e Element) Find(tag byte) (found Element, ok bool) {
	for r := e.Sub(); r.More(); {
		next, err := r.Next()
		if err != nil {
			break
		}
		if next.Tag == tag {
			return next, true
		}
	}
	return Element{}, false
}

// Path applies Find to each tag in turn, one level deeper each time.
func (e Element) Path(tags ...byte) (found Element, ok bool) {
	for _, tag := range tags {
		if e, ok = e.Find(tag); !ok {
			return Element{}, false
		}
	}
	return e, true
}

// Wrap returns an element whose value is the concatenation of the parts.
func Wrap(tag byte, parts ...[]byte) []byte { return Append(nil, tag, slices.Concat(parts...)) }
