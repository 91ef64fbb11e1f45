package migratorapi

import (
	"testing"
)

func TestCheckResumeLatency(t *testing.T) {
	for latency, want := range map[int]string{
		0: "", 269: "",
		270: "the guest needs 270 ms after its resume at host dst until its first frame; " +
			"with a margin of 30 ms that leaves nothing of the budget of 300 ms; needs a budget of more than 300 ms; " +
			"if earlier moves were slow for a cause that is gone, run `bumpless guest reset-estimates g`",
	} {
		if err := CheckResumeLatency("g", "dst", 300, 30, latency); (err == nil) != (want == "") ||
			err != nil && err.Error() != want {
			t.Errorf("a latency of %d ms: %v; want %q", latency, err, want)
		}
	}
}
