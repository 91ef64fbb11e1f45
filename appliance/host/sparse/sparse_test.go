package sparse

import (
	"bytes"
	"os"
	"testing"
)

type buffer struct{ bytes.Buffer }

func (*buffer) Close() error { return nil }

func TestFileArrivesWithoutItsZerosBeingSent(t *testing.T) {
	content := make([]byte, 2*ChunkBytes+5)
	content[ChunkBytes] = 1
	wire, size := &buffer{}, int64(len(content))
	s := Stream{wire}
	err := s.SendResult("", Scan(t.Context(), bytes.NewReader(content), 0, size, s.SendChunk))
	if err != nil || wire.Len() > ChunkBytes+100 {
		t.Fatalf("sent %d bytes, %v; want one chunk", wire.Len(), err)
	}
	f, err := os.Create(t.TempDir() + "/file")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	err = s.ReceiveFile(f, size)
	if got, _ := os.ReadFile(f.Name()); err != nil || !bytes.Equal(got, content) {
		t.Errorf("ReceiveFile() = %v, with %d bytes; want the %d bytes that were sent", err, len(got), size)
	}
}

func TestWrongOrUnfinishedFileIsAnError(t *testing.T) {
	done := frame{kind: kindDone}
	for name, frames := range map[string][]frame{
		"no end":         {{kindChunk, 0, nil}},
		"a failure":      {{kindError, 0, nil}, done},
		"another kind":   {{kindNumber, 0, nil}, done},
		"repeated chunk": {{kindChunk, 0, nil}, {kindChunk, 0, nil}, done},
		"unaligned":      {{kindChunk, 1, nil}, done},
		"past the end":   {{kindChunk, ChunkBytes, nil}, done},
		"too long":       {{kindChunk, 0, []byte("abc")}, done},
	} {
		s := Stream{&buffer{}}
		for _, f := range frames {
			s.send(f)
		}
		if s.ReceiveChunks(2, func(int64, []byte) error { return nil }) == nil {
			t.Errorf("%s: ReceiveChunks() = nil; want an error", name)
		}
	}
}

func FuzzReceiveChunks(f *testing.F) {
	f.Add([]byte("C\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x01x"), int64(1))
	f.Fuzz(func(t *testing.T, b []byte, size int64) {
		Stream{&buffer{*bytes.NewBuffer(b)}}.ReceiveChunks(size, func(offset int64, chunk []byte) error {
			if offset < 0 || int64(len(chunk)) > size-offset {
				t.Errorf("a file of %d bytes has %d bytes at offset %d", size, len(chunk), offset)
			}
			return nil
		})
	})
}
