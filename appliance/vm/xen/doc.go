// Package xen runs guests as Xen domains, using the xl program. The domains outlive the daemon.
//
// An instance of a guest is the domain bumpless.GUEST.EPOCH. The daemon finds instances by that name, never from its
// own memory. It does not trust xl's exit status either, and reads the list of domains after each xl command.
//
//	Start   xl create -p   the domain exists, paused, with all of its memory
//	        xl unpause     the domain runs, unless Kill was called in between
//	Kill    xl destroy     repeated until the domain is no longer listed
//
// When the daemon exits, its xl processes are killed. That leaves either a running domain, or a paused domain that
// has never run, which the next daemon removes.
//
// No xl process stays behind to monitor a domain. Such a process would restart the guest after a reboot, even if
// another host owned the guest by then. To the daemon, a guest that reboots or powers off has ended, and the cluster
// decides where it starts again.
package xen
