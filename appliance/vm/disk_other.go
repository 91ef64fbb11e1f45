//go:build !linux

package vm

import (
	"errors"
	"os"
)

// InUse fails, because only Linux has the locks that QEMU takes on an image.
func InUse(*os.File) (bool, error) { return false, errors.ErrUnsupported }
