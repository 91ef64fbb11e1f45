//go:build !linux

package background

import "os/exec"

func ownGroup(*exec.Cmd) {}

// Lower does nothing, because only Linux machines are hosts.
func Lower(int) {}
