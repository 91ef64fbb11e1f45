// Package cli is `bumpless` on the command line: the verbs of package commands, and those that the
// serial console does not have, because they read files where they are typed, or reach a host by TLS.
//
//	program.go      the program itself, and what is about it: run, check, version, completion
//	target.go       which daemon is asked: --host, --socket, --cert
//	guest.go        guests' definitions; clone.go, snapshots.go and image.go are about their disks
//	guestconsole.go a guest's serial line; screen.go its screen
//	doctor.go       this machine against the site file; latency.go its CPUs; qemu.go its QEMU
//	trace.go        records what a guest writes to its memory
//	pki.go          certificates; verify.go checks records with them
//	relay.go        live migrations of other hypervisors
//	update.go       new versions of appliances
package cli
