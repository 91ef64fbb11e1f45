//go:build !faults

package system

import (
	"bumpless/appliance/cli/console"
)

// faultCommands exist in releases that are built for tests only (faults.go).
func (*machine) faultCommands() []console.Command { return nil }
