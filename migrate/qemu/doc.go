// Package qemu connects a move to an unmodified QEMU. It implements move.Source and move.Destination with the monitor
// protocol (package qmp) and a migration stream over a socket pair. No other package of a move uses QEMU's monitor.
package qemu
