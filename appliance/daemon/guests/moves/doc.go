// Package moves runs the migrators (bumpless/migrate) for this host's moves. Each move has one migrator process on its
// source and one on its destination. The agent starts a move and receives its outcome.
package moves
