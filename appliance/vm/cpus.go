package vm

// Processors that a guest's vCPUs have.
type Processors string

// Shared CPUs are balanced by the kernel. Own ones are one for each vCPU. Realtime ones are so, too,
// and nothing but the kernel's own interrupts a vCPU; the guest's memory stays in RAM.
const (
	Shared   Processors = "shared"
	Own      Processors = "own"
	Realtime Processors = "realtime"
)
