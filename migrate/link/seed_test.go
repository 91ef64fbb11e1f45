package link

import (
	"bytes"
	"testing"
)

func FuzzReadSeeded(f *testing.F) {
	f.Add(Seeded{2, make([]byte, 2*TagSize)}.Frame().Body)
	f.Add(Seeded{1, make([]byte, 2*TagSize)}.Frame().Body)
	f.Add([]byte{1})
	f.Fuzz(func(t *testing.T, body []byte) {
		if s, err := ReadSeeded(body); err == nil && (s.First() > s.End || !bytes.Equal(s.Frame().Body, body)) {
			t.Errorf("ReadSeeded(%x) = %+v; want the frame's content", body, s)
		}
	})
}
