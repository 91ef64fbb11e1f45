// Package xen runs guests as domains of Xen, by its program xl. They outlive the daemon.
//
// A copy of a guest is the domain bumpless.GUEST.EPOCH. It is found by that name, and never by
// what the daemon remembers. What xl says of its own success is not relied on: after each order the
// list of domains is read.
//
//	Start   xl create -p   the domain exists, paused, with all of its memory
//	        xl unpause     only now it runs, unless Kill came in between
//	Kill    xl destroy     until the list no longer has it
//
// A daemon that ends takes its xl along. So it leaves a domain that runs, or a paused one that has
// never run, which the next daemon removes.
//
// No xl stays to watch over a domain: one that was left alone would start the guest again by
// itself when it restarts, whoever may run it by then. A guest that restarts or switches itself off
// has ended, as the daemon sees it, and the log decides where it starts anew.
package xen
