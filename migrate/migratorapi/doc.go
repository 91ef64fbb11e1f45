// Package migratorapi defines the JSON lines that a daemon exchanges with the migration process (the migrator) that it
// starts: the configuration of a move, commands, progress events and the result. Package migrator implements the
// migration process's side, and package supervise the daemon's side.
package migratorapi
