// Package replace lets a new machine take the place of a lost host, whose partner sets it up
// over the LAN.
//
// The two do not know each other yet. The new machine shows a code, which a person types at the
// partner. Of it both make the same two keys, one for each end, and speak TLS 1.3 with them: each
// end is certain that the other one has the code. Whoever listens or stands between them has 80
// random bits to guess, each guess as costly as a password's.
//
//	new machine                          partner
//	shows CODE                           a person types CODE
//	            <--- UDP to all nodes ---  who waits?
//	            ---- UDP ----------------> I do
//	            <=== TLS, both keys =====  /port: which of your ports is this?
//	            <=========================  /place: name, networks, site file, authority
//	            ==== request ============>  a person has it signed
//	            <=========================  /certificate
//
// All of this has link-local IPv6 addresses, which every port has by itself.
package replace
