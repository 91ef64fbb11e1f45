package trace

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"bumpless/migrate/digest"
	"bumpless/migrate/replay"
	"bumpless/migrate/stream"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestRecorderClassifiesPages(t *testing.T) {
	h, err := digest.NewHasher(make([]byte, 16))
	must(t, err)
	path := filepath.Join(t.TempDir(), "trace")
	r, err := newRecorder(path, 2*time.Second, h, 100)
	must(t, err)
	one, noise := make([]byte, stream.PageSize), make([]byte, stream.PageSize)
	one[0] = 1
	for i, x := 0, uint32(1); i < len(noise); i++ {
		x = x*1664525 + 1013904223
		noise[i] = byte(x >> 24)
	}
	passes := [][]struct {
		at   int
		data []byte
	}{
		{{0, nil}, {1, one}, {2, noise}, {3, noise}},
		{{0, nil}, {1, one}, {2, nil}, {3, one}, {4, one}, {5, one}},
	}
	for i, pages := range passes {
		for _, p := range pages {
			must(t, r.page(p.at, p.data))
		}
		complete, err := r.end(time.Duration(i)*time.Second, time.Duration(i+1)*time.Second)
		if must(t, err); complete != (i == 1) {
			t.Errorf("pass %d: complete = %v", i, complete)
		}
	}
	file, err := os.ReadFile(path)
	must(t, err)
	trace, err := replay.Decode(file)
	must(t, err)
	small, whole := replay.Packed(1), replay.Packed(stream.PageSize)
	want := [][]replay.Span{
		{{First: 1, Count: 1, Class: small}, {First: 2, Count: 2, Class: whole}},
		{{First: 0, Count: 2, Class: replay.Unchanged}, {First: 2, Count: 1, Class: replay.Zero},
			{First: 3, Count: 3, Class: small}},
	}
	for i, spans := range want {
		for k, s := range spans {
			if got := trace.Passes[i].Spans; k >= len(got) || got[k] != s {
				t.Errorf("pass %d: %v; want %v", i, got, spans)
				break
			}
		}
	}
}
