// Package rpc carries the requests of package api as JSON over HTTP: by mutual TLS 1.3 between machines, and over a
// unix socket for root on the host itself.
//
// The certificate identifies the caller: its common name is the name, and its organisational unit is the role. At the
// socket, root acts as an ENGINEER, or names the user that it has authenticated (NewLocalClientAs).
//
// A client reaches a host over each of its LANs. It sends a request over a LAN whose last exchange completed, and over
// the next one too if no response arrives within 200 ms. All duplicates of a request have one id, and the server
// handles a request with an effect at most once, also across its addresses and across a restart; see responseCache. A
// watch is sent once, over one LAN. A stream carries data over one LAN.
//
// Requests and responses are bounded in size.
package rpc
