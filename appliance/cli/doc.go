// Package cli is `bumpless` on the command line. It has the commands of package commands, which the serial console
// shares, and adds those that need local files or processes: certificates, disk images, definitions, an editor, a VNC
// viewer, the daemon itself. TestConsoleLacksOnlyLocalCommands lists them with the reason.
package cli
