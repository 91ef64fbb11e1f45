package replicated

import "testing"

func TestResetEstimates(t *testing.T) {
	const at = 1_000_000
	s := State{Guests: map[string]Guest{"g": {}}}
	if s.resetEstimates(ResetEstimates{Guest: "other"}, Requester{AtMs: at}) == nil {
		t.Error("the reset of an unknown guest is accepted")
	}
	if refusal := s.resetEstimates(ResetEstimates{Guest: "g"}, Requester{AtMs: at}); refusal != nil || s.Generation != 1 {
		t.Fatalf("resetEstimates() = %v, generation %d; want refused moves to be retried", refusal, s.Generation)
	}
	for now, want := range map[int64]int64{at + 1: at, at - resetSkewMs: at, at - resetSkewMs - 1: 0} {
		if got := s.Guests["g"].MeasuredSinceMs(now); got != want {
			t.Errorf("MeasuredSinceMs(%d) = %d; want %d", now, got, want)
		}
	}
}
