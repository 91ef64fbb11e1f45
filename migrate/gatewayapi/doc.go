// Package gatewayapi defines the JSON lines that a daemon exchanges with the gateway process that it starts: the
// configuration of a move, commands, progress events and the result. Package gateway implements the gateway's side,
// and package supervise the daemon's side.
package gatewayapi
