package link

import (
	"errors"
	"time"
)

// broken wraps an error of the network link. A retry of the move over another LAN may succeed.
type broken struct{ error }

func (e broken) Unwrap() error { return e.error }

// Broken marks err as a link failure: a connection broke or could not be established. A retry over another LAN may
// succeed, while any other error would recur.
func Broken(err error) error { return broken{err} }

// IsBroken reports whether err was marked by Broken.
func IsBroken(err error) bool {
	var b broken
	return errors.As(err, &b)
}

// WriteTimeout is the timeout for writing one frame. A link that cannot take 64 KiB in this time counts as broken.
const WriteTimeout = 20 * time.Second
