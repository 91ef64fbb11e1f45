package commands

import (
	"strings"
	"testing"

	"bumpless/appliance/api/apitest"
)

func TestStreamsShowsWhatIsLateAndWhy(t *testing.T) {
	f := &apitest.Daemon{}
	out, errs, status := enterLine(f, "guest", "show", "main1")
	for _, want := range []string{"main1  MAIN1LD0/LLN0$GO$gcbTrip  on-time  12 ms",
		"main1  MU01                      late     0.25 ms",
		"5 samples are missing", "no streams are configured for this guest", "waited for a CPU in 1.5 % of the time"} {
		if !strings.Contains(out, want) {
			t.Errorf("streams lacks %q:\n%s", want, out)
		}
	}
	if status != Done || errs != "" || !strings.Contains(f.Last(), `"guest":"main1"`) {
		t.Errorf("guest show main1 = %d, asked %s\n%s", status, f.Last(), errs)
	}
}
