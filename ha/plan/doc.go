// Package plan decides which guest should run on which host. Choose picks a host for a guest and lists what excludes
// the other hosts. Next returns what should happen now, and why. IfLost and IfDrained predict what the loss or the
// drain of a host would do to each guest. The package is pure: it takes the leader's knowledge as Facts and returns
// proposals with their reasoning. Safety does not depend on it, because package replicated checks each proposal
// against the same rules as an operator's request.
//
// # Choosing a destination
//
// A host is excluded if the guest does not Fit there, or if it is unreachable, failing or without the guest's data. Of
// the remaining hosts, the host with the lowest cost wins, and ties are broken by name. The cost has no unit. Its
// terms rank as follows, from most to least expensive:
//
//  1. The host failed to start the guest, or reports that it lacks something for the guest.
//  2. The host is failing, or would refuse the move.
//  3. The host runs the guest's partner. A site can exclude such a host; see Facts.KeepApart.
//  4. The host is degraded.
//  5. Another host has the guest's standby, or the replica of its disks.
//  6. The host is not the guest's preferred host.
//  7. The host's health is unknown.
//  8. The guest recently left the host. This term prevents moves back and forth.
//  9. The host runs one more guest.
//
// A guest is placed on a failing or lacking host only if it would otherwise stay down. An optional move never
// goes to a degraded host or to a partner's host.
//
// # Situations
//
//	place       a guest that should run has no host                     always
//	drain       an operator took the host out of service                always
//	evacuate    a host's health is failing                              act by default
//	separate    partners share a host, and another host is available    always
//	restore     guests return to a host that is healthy again           act by default
//	relieve     a host has been overloaded for minutes                  advise by default
//	spread      partners or loads could be distributed better           advise by default
//	consolidate a host could be emptied and powered off                 advise by default
//	wake        a sleeping host will be needed                          always
package plan
