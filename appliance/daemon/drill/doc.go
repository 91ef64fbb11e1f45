// Package drill tries on a running site that it does what it promises, by the same ways that
// people and faults take, and leaves a signed record of what was measured.
//
//	kind       target  what happens                                       the guests' work stops
//	move       guest   it moves to another server and back                for less than its budget
//	link       host    each of its LANs is down for 10 s, one at a time   no
//	failover   guest   its copy is killed; it is started anew             yes
//	power      host    its fence device switches it off, and on again     yes
//	hang       host    its watchdog is not petted, and resets it          yes
//
// A drill is refused unless redundancy is whole, each LAN to each host included, and each guest's
// partner does its work. Its limits are fixed before it begins. It ends at the first surprise, and puts back what it has
// changed as far as that does not interrupt a guest once more.
package drill
