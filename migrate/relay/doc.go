// Package relay speeds up live migrations of unmodified hypervisors over long distances. A pair of relays, one at each
// site, sits transparently between the source and the destination hypervisor:
//
//	source QEMU --tcp--> relay ==1 control and N data connections, mutual TLS==> relay --tcp--> destination QEMU
//
// Connections reach the relay through an nftables rule (Options.Rules), or through an explicit listening address
// (Options.Forward). The peer relay connects to their original destination.
//
// Each forwarded connection is a stream of package trunk, which replaces broken data connections. A relay that exits
// resets its connections, like a cut cable, and the guest keeps running at the source.
//
// The source's relay parses a connection that carries QEMU's migration stream (package migrate/stream). A page that is
// rewritten while it is queued is sent once. An unchanged page is dropped. A slightly changed page is sent as a delta
// in QEMU's own format (XBZRLE), so the destination's relay only forwards bytes.
//
// With QEMU's switchover-ack capability, the source does not stop the guest before the destination acknowledges. The
// relay holds that acknowledgement back until little is left to send. It resets the source's connection if the guest
// is stopped for longer than Options.MaxStop. Data that the relay does not understand are forwarded unchanged.
package relay
