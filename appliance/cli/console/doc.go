// Package console implements a host's serial console, the access of last resort. It serves one session on each port,
// with a line editor that works on any terminal. It tolerates a port that disappears, a line that echoes, and other
// programs on the same port.
//
// Serve runs the console of a host that belongs to a site: each line is a command of package commands. ServeAppliance
// runs the console of an appliance, which adds commands for the machine itself.
package console
