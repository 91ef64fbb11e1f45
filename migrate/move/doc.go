// Package move implements the commit protocol of a live migration. It moves one running guest to another host within
// a hard downtime budget, or leaves the guest where it is.
//
// T0 is the moment just before the source's hypervisor is asked to stop the guest. The deadline is
// T0 + budget - margin - resume latency. The resume latency is the time from the guest's resume at the destination to
// its first frame.
//
//	STREAM -(the policy decides, the daemon allows it)-> STOP at T0
//	  -> DRAIN   all pending pages are sent, then a barrier on each connection
//	  -> VERIFY  the digests of both sides are compared
//	  -> READY   the destination has loaded the guest and keeps it paused
//	  -> before the deadline: COMMIT -> RUNNING -> the source's instance is released
//	     at the deadline, or on any failure: ROLLBACK -> the source resumes the guest
//
// RunSource and RunDestination run the two sides. The interfaces Source and Destination describe what they need from
// a hypervisor, and package qemu implements both. migrate/DESIGN.md explains the design.
package move
