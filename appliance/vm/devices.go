package vm

import (
	"path/filepath"
	"slices"
)

// Actions of a guest's own watchdog, an Intel 6300ESB.
const (
	WatchdogReset    = "reset"
	WatchdogPowerOff = "poweroff"
)

// standIn is the number of the port that stands in for a device; -1 for none.
func (s Spec) StandIn(address string) int {
	return slices.IndexFunc(s.AllPorts(), func(p Port) bool { return p.StandsIn == address })
}

const HeartbeatSocket = "heartbeat.sock"

// HeartbeatSocket is where the daemon reads what a copy writes to its HeartbeatPort.
func (s *Store) HeartbeatSocket(guest string, epoch uint64) string {
	return filepath.Join(s.Dir(guest, epoch), HeartbeatSocket)
}
