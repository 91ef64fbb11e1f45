// Package fencing ensures that a host without the right to run guests does not run any. It pets or withholds this
// host's watchdog (watchdog.go), and reads and switches the power of other hosts through their fence devices
// (fences.go). The agent makes all decisions. See also bumpless/watchdog.
package fencing
