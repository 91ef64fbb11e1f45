// Package link is the network transport between the migrators on the source and the destination of a move. It
// sends frames over parallel mutual-TLS connections.
//
// Every frame is an 8-byte header and a body:
//
//	u8 type | u8 codec | u16 count | u32 length of the body     (big-endian)
//
// Connection 0 also carries the control frames, in order. Pages may use any connection. Each page has a version, and
// the receiver keeps the newest version regardless of arrival order. A Barrier is sent on every connection. Once the
// receiver has seen it on all of them, everything sent before it has arrived.
//
// A page is sent in full, as part of a run of zero pages, as a delta against the content that its connection last
// carried for it, or as a reference to identical content that its connection has carried (see Kind). Deltas and
// references need a cache at both ends. The peers negotiate the cache size and the supported kinds in HELLO. A peer
// that announces nothing there gets neither.
package link
