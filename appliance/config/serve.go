package config

import (
	"path/filepath"
)

// SocketPath is where the daemon of this host listens for its own root.
func SocketPath(s Site) string { return filepath.Join(s.RunDir, "api.sock") }
