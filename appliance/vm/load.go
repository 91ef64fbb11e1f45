package vm

// GuestProcess is what a guest's load is read from.
type GuestProcess struct {
	PID int
	Tap string // interface; "" for none
}
