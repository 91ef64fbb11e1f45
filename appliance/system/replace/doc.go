// Package replace lets the partner of a lost host set up a new machine over the LAN to replace that host.
//
// The two machines share no credentials at first. The new machine shows a code, which an operator types at the partner.
// Both derive the same two keys from the code, one for each end, and use them for mutual TLS 1.3. This proves to each
// end that the other knows the code. An attacker must guess 80 random bits, and each guess costs a PBKDF2 run.
//
//	new machine                            partner
//	shows CODE                             operator types CODE
//	            <--- UDP to all nodes ---  discovery request
//	            ---- UDP reply ---------->
//	            <=== mutual TLS =========  /port: identify the port that is on this LAN
//	            <========================  /place: host name, networks, configuration, CA
//	            ==== certificate request > operator signs the request
//	            <========================  /certificate
//
// All traffic uses link-local IPv6 addresses, which need no configuration.
package replace
