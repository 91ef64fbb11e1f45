package commands

import (
	"context"
	"errors"
	"fmt"

	"bumpless/appliance/api"
)

// Exit statuses.
const (
	Done    = 0
	Failed  = 1
	Misused = 2
	Refused = 3
	Warned  = 4 // doctor, health and latency found warnings
)

// Misuse returns a usage error, which gives the exit status Misused.
func Misuse(format string, args ...any) error { return api.Misuse(format, args...) }

// Ended is the error of a command that has already printed its result and only needs to set the exit status.
type Ended struct{ Status int } // the exit status

func (e *Ended) Error() string { return fmt.Sprintf("exit status %d", e.Status) }

// classifyError returns the exit status for err, and the error object that --json prints.
func classifyError(err error) (int, api.Refusal) {
	var m *api.UsageError
	var r *api.Refusal
	switch {
	case errors.As(err, &m):
		return Misused, api.Refusal{Code: "usage", Text: m.Text}
	case errors.As(err, &r):
		return Refused, *r
	case errors.Is(err, context.Canceled):
		return Failed, api.Refusal{Code: "failed", Text: "interrupted"}
	}
	return Failed, api.Refusal{Code: "failed", Text: api.ErrorText(err)}
}
