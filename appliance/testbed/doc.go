// Package testbed simulates a small substation on one machine. Servers and a witness run in Linux namespaces.
// Around them are a station bus, LAN A, LAN B, a power strip, a merging unit that sends Sampled Values, and an
// observer that records the guests' GOOSE frames as a neighbouring relay would receive them.
// The "fabric" is the network namespace that holds the bridges and the test program itself.
//
//	      station bus (bridge bus)         observer, merging unit: in the fabric
//	   ┌──────┴─────────┬───────────┐
//	 bus0             bus0        bus0
//	┌──────┐        ┌──────┐    ┌───────┐
//	│host-a│        │host-b│    │witness│   each: own network, processes,
//	└─┬──┬─┘        └─┬──┬─┘    └─┬──┬──┘   mounts and host name; process 1 is
//	lana lanb       lana lanb   lana lanb  a supervisor whose SIGKILL is a
//	  └──│────────────┴──│────────┘  │     power cut: everything dies at once
//	     └───────────────┴───────────┘
//
// LAN ports can be rate-limited, delayed, stalled and disconnected.
//
// Everything runs inside namespaces of the process that called Enter, so two test beds never collide and a crash
// leaves nothing behind.
package testbed
