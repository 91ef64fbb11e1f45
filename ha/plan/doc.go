// Package plan decides which guest should run where: Choose picks a host for a guest and lists
// what rules out the others, Next says what should happen now and why. It is pure:
// what a leader knows goes in as Facts, proposals with their whole reasoning come out. A
// proposal is a wish: the log judges each of them by the rules of safety in ha/replicated, as it
// judges an operator's order.
//
// # Destination
//
// A host is ruled out by name (out of service, no contact, degraded, partner there, no
// room); among the others the lowest cost wins, and of equal ones the first by name. The
// cost has no unit; its weights are chosen so that
//
//	a failing host > one that could not start the guest, or would refuse it > a degraded one > not the preferred one > health unknown > one recent move (no ping-pong) > one guest's worth of load
//
// Only a guest that runs nowhere is put on a degraded or failing host: it runs there, or not
// at all.
//
// # Situations
//
//	place       a guest runs nowhere                                    always
//	drain       a person took the host out of service                   always
//	evacuate    a host's health is failing                              act by default
//	restore     guests return to a host that is well again              act by default
//	relieve     a host is overloaded for minutes                        advise by default
//	spread      partners or loads could be further apart                advise by default
//	consolidate a host could be emptied and switched off                advise by default
//	wake        a host that sleeps will be needed                       always
package plan
