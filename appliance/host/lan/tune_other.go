//go:build !linux

package lan

import "net/netip"

// tune leaves a laptop's connection as it is.
func tune(int) error { return nil }

// zoneIndex returns 0, so that package net resolves the zone.
func zoneIndex(netip.AddrPort) int { return 0 }
