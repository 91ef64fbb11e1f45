package vm

// Instance is a live process of a guest, or a live domain.
type Instance struct {
	Guest string
	Epoch uint64
	PID   int // 0: no process of this system runs it
	Dir   string
	// Incoming: it was created to receive a move and has not run yet.
	Incoming bool
	// RunsIsolated: it may run on without a lease, see MarkIsolation.
	RunsIsolated bool
	// Arrived: it came by a move.
	Arrived bool
	CPU     string // model that it was started with, and its options
	// State, where looking for copies tells it; "" where each is asked.
	State State
}
