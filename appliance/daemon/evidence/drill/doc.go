// Package drill verifies on a live site that moves and failovers work as promised. A drill uses the same code paths
// as user requests and real faults, and writes a signed record of its measurements.
//
//	kind       target  what happens                                       guest downtime
//	move       guest   it moves to another server and back                less than its budget
//	link       host    each of its LANs is down for 10 s, one at a time   none
//	failover   guest   its instance is killed and restarted               yes
//	power      host    its fence device switches it off, and on again     yes
//	hang       host    its watchdog is not petted, and resets it          yes
//
// A drill is refused unless the site is fully redundant, including every LAN to every host, and the partners of the
// affected guests are working. The pass criteria are fixed before the drill starts. The drill stops at the first
// unexpected result, and undoes its changes as far as it can without interrupting a guest again.
package drill
