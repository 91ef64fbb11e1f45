// Package xen implements the source and the destination of a move for Xen guests, using an unmodified xl.
//
// At the source, `xl migrate` writes the guest into a pipe. A small holder process, `bumpless gateway xen-pipe`, keeps
// that pipe open and outlives the gateway:
//
//	xl migrate ==pipe==> Pipe, gateway ==link==> gateway ==pipe==> xl migrate-receive
//	           <--------  Pipe <- gateway
//
// libxc sends five passes over the memory, or fewer if less than 50 pages are dirty. It suspends the guest as soon as
// the last pass has been read. So Stream leaves a few pages in the pipe until the guest may be stopped.
//
// The source's xl gives up the guest by sending GO, and then waits. Before GO, xl resumes the guest if its pipes break.
// After GO, it resumes the guest only if Pipe reports a failure. The gateway sends COMMIT only after GO. So the source
// never resumes a committed guest, however the gateway exits.
package xen
