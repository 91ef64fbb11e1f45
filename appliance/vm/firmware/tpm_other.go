//go:build !linux

package firmware

import (
	"errors"
	"os"
)

// openRegular fails, because only a host has the state directory of a guest.
func openRegular(string, int) (*os.File, error) { return nil, errors.ErrUnsupported }
