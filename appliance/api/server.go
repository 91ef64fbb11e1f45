package api

import (
	"errors"
	"log/slog"
)

// logRefusal names who was refused what, or whose request failed, once: at the
// daemon that was asked, whichever host decided.
func LogRefusal(log *slog.Logger, verb string, c Caller, err error) {
	what := "request failed"
	if r := (*Refusal)(nil); errors.As(err, &r) {
		what = "request refused"
	}
	log.Warn(what, "verb", verb, "caller", c.Name, "role", c.Role, "error", err)
}
