package vm

// State of a copy's virtual machine, as QEMU tells it.
type State string

// States that matter here; QEMU has more (qapi/run-state.json).
const (
	Running  State = "running"
	Paused   State = "paused"
	Incoming State = "incoming" // waits for a move, or received one and has not run
	Unclear  State = "unclear"  // the process lives and its monitor does not answer
)
