// Package replay simulates a move. It runs a trace of a guest's memory writes through a policy and a modelled link. It
// needs no guest, network or clock, and gives the same figures on every run.
//
// A Trace records which pages a guest dirtied, when, and how well their contents compress. It is either recorded by
// appliance/testbed/cmd/trace (package trace) or generated from a Load. Run moves the traced guest:
//
//	trace -> guest's memory -> passes -> pages.Table -> policy -> link -> Figures
//
// The pages.Table is the same code that the real migrator uses.
//
// # The model
//
// QEMU scans its dirty bitmap as soon as the pages of the previous scan have been read, not when more are requested. It
// delivers a page with its current content. The page is dirty again if it was written after the scan.
//
// The migrator takes ReadPage to read each page and starts passes no more often than PassInterval. A pass after a wait
// includes both the pages that QEMU found before the wait and those that it finds afterwards. The reader blocks while
// QueuePages pages are queued. Waiting contents are overwritten in place, and the number of held pages is limited.
//
// If the policy reads ahead and the pass is no longer policy.InOrder, a page is sent with the content that it has when
// it is sent, and the reader does not block. With such a policy, a page that the first pass delivers from a region
// written since the start of the move counts as rewritten.
//
// The link carries batches at Link.BitsPerS minus the reserve. Its rate becomes known after 100 ms.
//
// The downtime lasts from the guest's stop until it runs at the destination. It consists of sending or reading the
// pending pages, whichever takes longer, the device state, the fixed Costs, and 1.5 round trips (the last byte, the
// destination's READY message, the source's COMMIT message). If READY would arrive later than the budget minus the
// margin and ResumeLatency, the move rolls back at that deadline.
//
// The model omits packet loss, other traffic beyond the reserve, the CPU time of compression, deltas, pages with equal
// contents, contents that return to an older value, and the gain from compressing 16 pages together.
//
// A trace does not depend on the link over which it was recorded, because it describes what the guest did and not how
// fast that was read. When a trace ends, it repeats from its second pass.
package replay
