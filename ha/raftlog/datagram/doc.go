// Package datagram carries short requests and their responses between two hosts over UDP. It serves the traffic that
// must get through a poor network in time: Raft's heartbeats and votes, and leases.
//
// A Client sends each request over all paths at once, and resends the same bytes at a fixed interval until the first
// response arrives. So a retry costs no more than the first attempt, a lost packet delays no other request, and traffic
// resumes within one interval after an outage. TCP offers none of this.
//
// The two hosts share a Secret, which they derive from one authenticated TLS connection. The resulting session lasts
// until one of them forgets it. No timeout ends it, so neither an outage nor an overload causes a handshake.
//
// The package guarantees:
//
//   - Requests and responses are encrypted and authenticated.
//   - The handler that produced a response started after the call to Client.Call. An old response never answers a
//     new request.
//   - A request is handled at most once in a session, even if an attacker replays it. If the session is replaced during
//     a call, the request may be handled again.
//
// Requests may be handled in any sequence, and after their caller has given up.
//
// # Packets
//
//	8 bytes   session ID
//	8 bytes   packet counter, which is the nonce
//	          sealed with AES-256-GCM, under one key for each direction:
//	1 byte      kind: part of a message, or "still working"
//	8 bytes     request ID
//	8 bytes     the oldest request ID that the client still waits for
//	2 bytes     index of this part, number of parts
//	            up to 1100 bytes of the message
//
// A server answers a packet of an unknown session with only its session ID. That answer is not authenticated. A forged
// answer can at most cause a handshake, at a limited rate, while the current session stays in use.
package datagram
