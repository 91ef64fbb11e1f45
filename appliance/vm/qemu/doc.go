// Package qemu runs QEMU guests as processes that outlive the daemon.
//
// Every copy of a guest has a directory, RunDir/g/GUEST.EPOCH:
//
//	qmp.sock    the daemon's monitor
//	move.sock   the monitor set aside for a migration gateway
//	qemu.log    what QEMU said
//	incoming    exists while the copy has never run
//	isolated    exists while the copy may run on without a lease
//	heartbeat.sock  what the guest writes to its HeartbeatPort
//	nbd.sock    its local disks, while a move mirrors them
//	line.sock   its serial line
//	vnc.sock    its screen, if it has one
//	agent.sock  the port of its guest agent, if it has one
//	tpm.sock    its TPM, if it has one
//
// A copy is found again by looking at processes, never by what the daemon
// remembers: QEMU's command line names the directory. The directory does not
// outlive the host, and neither does the process.
//
// A copy's tap is made by the daemon and belongs to the QEMU process alone: it
// vanishes with it, however it ends.
package qemu
