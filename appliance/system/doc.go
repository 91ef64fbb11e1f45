// Package system runs Bumpless as the only system software of an appliance. There is no other init system or service
// manager. A shell is available only to a user who is physically at the machine (see package rescue).
//
//	kernel -> image/initrd -> bumpless boot       PID 1: restarts the machine process and reaps orphans
//	                            bumpless machine  file systems, drivers, networks, logs, console, power
//	                              bumpless run    the daemon, as on any other host
//
// Guests outlive the daemon and the machine process. PID 1 then becomes their parent.
package system
