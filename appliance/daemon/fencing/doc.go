// Package fencing makes sure that a host which may run no guest runs none: it pets this
// host's watchdog or withholds it (watchdog.go), and reads and switches the power of
// other hosts at their fence devices (fences.go). The HA core decides; see also
// bumpless/watchdog.
package fencing
