//go:build !faults

package system

import (
	"bumpless/appliance/cli/console"
)

// faultCommands returns nil. Only test builds have commands that inject faults; see faults.go.
func (*machine) faultCommands() []console.Command { return nil }
