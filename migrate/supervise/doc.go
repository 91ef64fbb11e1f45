// Package supervise is the daemon's side of a gateway process. It starts the process and communicates with it, kills a
// gateway that keeps its guest stopped for too long, and finishes a move whose gateway has died or hangs.
package supervise
