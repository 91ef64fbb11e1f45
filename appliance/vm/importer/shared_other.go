//go:build !linux

package importer

// onSharedStorage returns false, because no server opens a path of a laptop.
func onSharedStorage(string) bool { return false }
