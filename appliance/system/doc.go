// Package system runs an appliance whose only system is Bumpless: no init, no
// service manager, and a shell only for somebody who is there (package rescue).
//
//	kernel -> image/initrd -> bumpless boot      process 1: starts the next one again when it ends, and reaps
//	                            bumpless machine  file systems, drivers, networks, logs, console, power
//	                              bumpless run    the daemon, as on any other host
//
// Guests outlive the daemon and the machine's process; process 1 takes them over.
package system
