// Package holder is the process that pets a host's watchdog and outlives the daemon, and the daemon's client for it.
// agent.Holder makes the decisions.
//
//	daemon --- permit, on every tick ---> holder ---> watchdog device
//	       <-- status, open device -----         ---> lists and kills instances; kills a daemon that hangs
//
// The two processes replace each other. The daemon's supervisor restarts a daemon that the holder has killed. The
// daemon replaces a holder that has exited, does not respond, or is another version of the program. Both keep the
// device open, so neither exit pets the watchdog, and the new holder inherits the device and the last permit.
//
// The holder survives SIGTERM for as long as the host has a daemon, a lease or an instance. Then it releases the
// watchdog and exits, so that a shutdown does not end in a reset.
package holder
