// Package supervise lets the daemon control a migrator, which is the child process that carries out one side of a live
// migration. The package starts the process and communicates with it, kills a migrator that keeps its guest stopped for
// too long, and completes a move whose migrator has died or hangs.
package supervise
