package link

import "net"

// lowerEffort is DSCP 1 (Lower Effort, RFC 8622), shifted to its position in the IP header's TOS byte.
const lowerEffort = 1 << 2

// bulkPriority is TC_PRIO_BULK from linux/pkt_sched.h, which selects the lowest of the three queues of the pfifo_fast
// and prio qdiscs. The protection traffic (GOOSE and Sampled Values) has the default priority or higher, so it is sent
// before a move's packets.
const bulkPriority = 2

// Bulk gives the lowest priority to a connection that carries another protocol. Only the socket-level methods of the
// returned Conn can be used: Pace, Transmitted and Cut.
func Bulk(raw *net.TCPConn) (Conn, error) { return Conn{raw: raw}, setLowPriority(raw) }

// Local returns the local address of the connection.
func (c Conn) Local() *net.TCPAddr { return c.raw.LocalAddr().(*net.TCPAddr) }

// Remote returns the peer's address.
func (c Conn) Remote() *net.TCPAddr { return c.raw.RemoteAddr().(*net.TCPAddr) }
