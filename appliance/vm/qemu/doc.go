// Package qemu runs QEMU guests as processes that outlive the daemon.
//
// Every instance of a guest has a directory, RunDir/g/GUEST.EPOCH:
//
//	qmp.sock        QMP monitor for the daemon
//	move.sock       QMP monitor reserved for a migration migrator
//	output          FIFO into which QEMU prints
//	qemu.log        the last part of QEMU's output, at most 1 MiB
//	incoming        exists until an incoming instance first runs
//	isolated        exists while the instance may keep running without a lease
//	heartbeat.sock  output of the guest's HeartbeatPort
//	nbd.sock        the local disks, while a move mirrors them
//	line.sock       serial console
//	vnc.sock        display, if the guest has one
//	agent.sock      guest agent port, if the guest has one
//	tpm.sock        TPM emulator, if the guest has one
//
// The daemon finds instances by scanning processes, never from its own memory. QEMU's command line contains the
// instance's directory. Neither the directory nor the process survives a reboot of the host.
//
// The daemon creates an instance's tap and hands it to the QEMU process, which then holds the only descriptor. The
// tap therefore disappears whenever the process exits.
package qemu
