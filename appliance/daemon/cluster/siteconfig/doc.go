// Package siteconfig is the only reader and writer of the configuration in the Raft log.
//
// Read and Command convert between the replicated state and config.Site. A Store parses the
// configuration once for each change, publishes it as a config.Live for all other parts of the daemon,
// and saves it on disk, so that the daemon can start without a quorum.
//
// Any member can make itself the Raft leader, and then controls the whole cluster state. So a server signs each
// revision, and a Store applies only what it has verified. The page explanation/signed-configuration.md has the rules.
package siteconfig
