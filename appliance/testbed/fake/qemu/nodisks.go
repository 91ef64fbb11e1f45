//go:build !knownbugs

package main

// diskCommand handles no command, because the fake QEMU has disks only with the build tag knownbugs.
// See bug_storage_disks.go.
func diskCommand([]byte) (answer string, is bool) { return "", false }
