//go:build !knownbugs

package main

// ofDisks answers nothing: without the tag knownbugs the stand-in has no disks. See bug_storage_disks.go.
func ofDisks([]byte) (answer string, is bool) { return "", false }
