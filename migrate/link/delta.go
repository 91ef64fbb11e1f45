package link

import (
	"encoding/binary"
	"errors"
)

// maxDelta is the size limit, in bytes, of a page that is encoded as a difference (delta) from its earlier content.
// Above it, sending the compressed page is cheaper.
const maxDelta = PageSize / 2

// word is the granularity, in bytes, at which two versions of a page are compared. Smaller units would gain little,
// because encoding an unchanged run costs two to four bytes.
const word = 8

// AppendDelta appends to b the delta from base to page, which both have PageSize bytes. The format is QEMU's XBZRLE
// (migration/xbzrle.c): a sequence of the length of an unchanged run, the length of a changed run (each ULEB128 of at
// most two bytes), and the changed bytes. If the delta would be too long, AppendDelta returns b unchanged and false.
func AppendDelta(b, base, page []byte) (delta []byte, ok bool) {
	delta = b
	for at := 0; ; {
		same := at
		for at < PageSize && equalWord(base, page, at) {
			at += word
		}
		if at == PageSize {
			return delta, true
		}
		changed := at
		for at < PageSize && !equalWord(base, page, at) {
			at += word
		}
		if len(delta)-len(b)+4+at-changed > maxDelta {
			return b, false
		}
		delta = binary.AppendUvarint(delta, uint64(changed-same))
		delta = binary.AppendUvarint(delta, uint64(at-changed))
		delta = append(delta, page[changed:at]...)
	}
}

func equalWord(a, b []byte, at int) bool {
	return binary.NativeEndian.Uint64(a[at:at+word]) == binary.NativeEndian.Uint64(b[at:at+word])
}

var errDelta = errors.New("malformed delta")

// ApplyDelta applies delta in place to page, which has PageSize bytes. After an error the page's content is undefined.
func ApplyDelta(page, delta []byte) error {
	for at := 0; len(delta) > 0; {
		var same, changed int
		var err error
		if same, delta, err = readRunLength(delta); err != nil {
			return err
		}
		if changed, delta, err = readRunLength(delta); err != nil {
			return err
		}
		if at += same; changed == 0 || at+changed > PageSize || changed > len(delta) {
			return errDelta
		}
		copy(page[at:], delta[:changed])
		at, delta = at+changed, delta[changed:]
	}
	return nil
}

// readRunLength decodes a ULEB128 run length of at most two bytes.
func readRunLength(b []byte) (n int, rest []byte, err error) {
	switch {
	case len(b) > 0 && b[0] < 0x80:
		return int(b[0]), b[1:], nil
	case len(b) > 1 && b[1] < 0x80:
		return int(b[0]&0x7f) | int(b[1])<<7, b[2:], nil
	}
	return 0, nil, errDelta
}
