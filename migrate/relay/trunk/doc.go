// Package trunk multiplexes many streams over a few mutual-TLS connections between two relays. There is one control
// connection, and several data connections.
//
// A stream is an ordered, bidirectional byte stream. Its data are split into pieces, and each piece uses whichever data
// connection is free. The receiver reorders the pieces in memory, within a window that it grants to the sender. When a
// data connection breaks, its unacknowledged pieces are resent on another. Streams are reset after some time without
// any connection.
//
// A Dialer makes the connections and opens streams, and an Acceptor accepts them. Control frames have their own
// connection, so they never wait behind data.
//
// # Wire format
//
// Each connection carries frames with big-endian numbers; see frame. Both ends start by sending HELLO.
package trunk
