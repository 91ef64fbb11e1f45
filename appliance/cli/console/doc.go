// Package console is a host's serial console, the last way in: one session at a port, with a
// line editor for terminals of any kind. It survives a port that goes away, a line that echoes,
// and other programs at the same port.
//
// Serve is the console of a host that belongs to a site: each line is a command (package
// commands). ServeAppliance is that of a host whose only system is Bumpless; it has the
// machine's own commands too.
package console
