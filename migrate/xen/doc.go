// Package xen implements the source and the destination of a move for Xen guests, using an unmodified xl.
//
// At the source, `xl migrate` writes the guest into a pipe, which the migrator reads. A small helper
// process, `bumpless migrator xen-pipe`, keeps that pipe open even if the migrator dies:
//
//	xl migrate ==pipe==> Pipe, migrator ==link==> migrator ==pipe==> xl migrate-receive
//	           <--------  Pipe <- migrator
//
// Xen's migration library, libxc, makes five passes over the guest's memory, or fewer if less than 50 pages are dirty.
// It suspends the guest as soon as the last pass has been read. So Stream leaves a few pages unread in the pipe until
// the guest may be stopped.
//
// The source's xl gives up the guest by sending its GO message ("domain is yours"), and then waits. Before GO, xl
// resumes the guest if its pipes break. After GO, it resumes the guest only if Pipe reports a failure. The migrator
// commits the move only after GO. So the source never resumes a committed guest, however the migrator exits.
package xen
