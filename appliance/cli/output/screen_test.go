package output

import (
	"bytes"
	"fmt"
	"testing"
	"time"
)

// steppedScreen returns a Screen whose clock advances by step each time it is read.
func steppedScreen(rewrite bool, step time.Duration) (*Screen, *bytes.Buffer) {
	var out bytes.Buffer
	clock := time.Unix(0, 0)
	return &Screen{
		Out:     &out,
		Rewrite: rewrite,
		Columns: 10,
		Now:     func() time.Time { clock = clock.Add(step); return clock },
	}, &out
}

func TestLiveLineOnTerminal(t *testing.T) {
	s, out := steppedScreen(true, rewriteInterval)
	s.Live("a", "", "pass 1")
	s.Live("a", "", "pass 2, longer than the terminal")
	s.Print("done\n")
	if want := "\r\x1b[Kpass 1\r\x1b[Kpass 2, l\ndone\n"; out.String() != want {
		t.Errorf("the terminal got %q; want %q", out, want)
	}
}

func TestLiveLineOnPipe(t *testing.T) {
	s, out := steppedScreen(false, plainInterval/4)
	for i := range 9 {
		s.Live("a", "", fmt.Sprint("pass ", i))
	}
	s.Live("b", "", "other\x1b[2J")
	s.Print("done\n")
	if want := "pass 0\npass 4\npass 8\nother?[2J\ndone\n"; out.String() != want {
		t.Errorf("the pipe got %q; want %q", out, want)
	}
}
