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
	Warned  = 4 // of doctor
)

// misuse is a command that is not understood. Its text says what would be.
type misuse struct{ text string }

func (m *misuse) Error() string { return m.text }

// Misuse is the error of a command that is not understood.
func Misuse(format string, args ...any) error { return &misuse{fmt.Sprintf(format, args...)} }

// Refuse makes a refusal of the command line's own, with a code as the daemon's have.
func Refuse(code, format string, args ...any) error {
	return &api.Refusal{Code: code, Text: fmt.Sprintf(format, args...)}
}

// Ended is an order whose end has been shown already.
type Ended struct{ Status int } // the exit status

func (e *Ended) Error() string { return fmt.Sprintf("exit status %d", e.Status) }

// verdict of an error: the exit status, and what --json says of it.
func verdict(err error) (int, api.Refusal) {
	var m *misuse
	var r *api.Refusal
	switch {
	case errors.As(err, &m):
		return Misused, api.Refusal{Code: "usage", Text: m.text}
	case errors.As(err, &r):
		return Refused, *r
	case errors.Is(err, context.Canceled):
		return Failed, api.Refusal{Code: "failed", Text: "interrupted"}
	}
	return Failed, api.Refusal{Code: "failed", Text: err.Error()}
}
