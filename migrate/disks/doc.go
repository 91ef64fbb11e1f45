// Package disks moves a guest's local disks. While the guest runs, its disk images on the source host are mirrored to
// the destination by NBD, tunnelled through the two hosts' migration processes (gateways).
//
//	source QEMU =nbd.sock= source gateway =mutual TLS= destination gateway =nbd.sock= destination QEMU
//
// The destination's hypervisor exports an empty image. The source's hypervisor copies the entire disk there and then
// forwards the guest's writes. The memory transfer starts when the mirrors are in sync.
//
// The mirror runs in background mode. In QEMU's other mode, write-blocking, each guest write waits for the destination,
// which would bound the data left to send when the guest is stopped. But a stalled link would stall the guest, and QEMU
// 10.0.2 crashes when a mirror fails during such a write, because the job frees memory that the write still needs. So
// package move checks the backlog before it stops the guest, and then sends it within the deadline.
//
// Each disk has its own connection between the gateways. QEMU could do TLS itself, but it would then listen on the
// network, need the host's key in another layout, and need an extra object to check the client's name.
//
// After the guest is stopped and before the move is committed, each side ends its part of the mirroring. The source
// ends its mirrors before it sends the device state, and the destination ends its NBD exports before it reports that it
// is ready. QEMU itself would migrate with both still active. A move that is rolled back removes its mirrors, and the
// next move creates new ones.
package disks
