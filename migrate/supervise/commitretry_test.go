package supervise

import (
	"sync/atomic"
	"testing"
)

func TestCommitIsRepeatedOnce(t *testing.T) {
	var sent atomic.Int32
	r := NewCommitRetry(func() bool { sent.Add(1); return true })
	for i, ask := range []func() bool{r.Answered, r.Soon, r.Answered} {
		if !ask() {
			t.Errorf("call %d = false; want true", i)
		}
	}
	if sent.Load() != 1 {
		t.Errorf("COMMIT was sent again %d times; want once", sent.Load())
	}
}

func TestSoonDoesNotWaitLong(t *testing.T) {
	answer := make(chan bool)
	r := NewCommitRetry(func() bool { return <-answer })
	if r.Soon() {
		t.Error("Soon() = true before any answer; want false")
	}
	answer <- true
	if !r.Answered() {
		t.Error("Answered() = false; want the late answer, true")
	}
}
