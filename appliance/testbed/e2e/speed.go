package e2e

import (
	"os"
	"time"
)

// SpeedChecks reports whether limits on elapsed time are exact. `make test-long` sets BUMPLESS_SPEED_CHECKS=1; the
// tests then run one at a time, on the real disk, and need an otherwise idle machine. Without it a test asserts
// outcomes and order, and passes on a busy machine.
var SpeedChecks = os.Getenv("BUMPLESS_SPEED_CHECKS") == "1"

// slack is longer than a busy machine delays a process.
const slack = 5 * time.Second

// Limit returns the upper limit for a duration that is at most exact on an idle machine.
func Limit(exact time.Duration) time.Duration {
	if SpeedChecks {
		return exact
	}
	return exact + slack
}
