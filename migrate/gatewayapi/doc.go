// Package gatewayapi is what a daemon and the gateway process that it starts say to each
// other, in lines of JSON: the configuration of a move or of a recording, commands,
// progress and the result. Package process is the gateway, package supervise the
// daemon's side of it.
package gatewayapi
