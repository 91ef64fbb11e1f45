package e2e

import (
	"os"
	"time"
)

// SpeedChecks reports whether limits on elapsed time are exact. `make test-long` sets BUMPLESS_SPEED_CHECKS=1; the
// tests then run on the real disk, and need an otherwise idle machine. Without it a test asserts outcomes and order,
// and passes on a busy machine.
var SpeedChecks = os.Getenv("BUMPLESS_SPEED_CHECKS") == "1"

// slack is the time that tests add to their time limits on a busy machine. It is longer than such a machine delays a
// process.
const slack = 5 * time.Second

// Limit returns the time limit that a test should apply to a step that takes no longer than the argument on an idle
// machine. Unless SpeedChecks is set, it adds an allowance for a busy machine.
func Limit(exact time.Duration) time.Duration {
	if SpeedChecks {
		return exact
	}
	return exact + slack
}
