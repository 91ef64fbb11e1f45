// Package moves runs the gateways (bumpless/migrate) for this host's moves. Each move has one gateway process on its
// source and one on its destination. The agent starts a move and receives its outcome.
//
//	moves.go        prepare, run, follow and abort a move
//	supervision.go  what runs beside a migration process during a move
//	standby.go      keeps a standby, and lets a move take it over
//	begin.go        submits a user's move
//	prestart.go     starts the source gateway while the destination is being prepared
//	disks.go        waits for the replica of local disks, and hands it over
//	beforestop.go   the checks before a guest is stopped
//	commitretry.go  resends COMMIT through the daemons
//	lanretry.go     retries a move over the remaining LAN
//	progress.go     distributes the gateways' progress to clients
//	movedir.go      the files by which a restarted daemon finds a gateway
package moves
