package plan

// StandbyPolicy determines when another server keeps a copy of a guest's memory, so that a move has almost nothing left
// to send.
type StandbyPolicy string

// The standby policies.
const (
	StandbyAuto StandbyPolicy = ""     // while the guest's host is unhealthy or prepared for a drain
	StandbyWarm StandbyPolicy = "warm" // always
	StandbyOff  StandbyPolicy = "off"  // never
)
