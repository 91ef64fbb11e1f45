// Package gatewayapi defines the JSON lines that a daemon exchanges with the migration process (the gateway) that it
// starts: the configuration of a move, commands, progress events and the result. Package gateway implements the
// migration process's side, and package supervise the daemon's side.
package gatewayapi
