// Package moves runs the gateways (bumpless/migrate) of this host's moves: one process for
// each move at its source, and one at its destination. The HA core orders a move, and is
// told how it ended.
//
//	moves.go        prepare, run, follow and abort
//	prestart.go     a source's gateway starts while the destination is prepared
//	beforestop.go   the site's own check, before a guest is stopped
//	commitretry.go  COMMIT once more, through the daemons
//	lanretry.go     a move once more, over the LAN that is left
//	progress.go     what the gateways say, for whoever follows a move
//	movedir.go      how the next daemon finds a gateway again
package moves
