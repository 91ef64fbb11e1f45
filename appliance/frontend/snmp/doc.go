// Package snmp is the front end that serves the view by SNMPv3, and sends a trap for each change of an alarm. It is
// read-only, and accepts only requests that are authenticated and encrypted (authPriv).
//
//	objects.go    the objects and the notifications; the agent's answers and the MIB both come from these tables
//	tree.go       the instances of the objects for one view, sorted by OID
//	mib.go        the text of the MIB module
//	usm.go        the user-based security model (RFC 3414): which messages are answered, and how
//	reflection.go the limit on the bytes that go to addresses which may be forged
//	agent.go      get, get-next and get-bulk (RFC 3416)
//	traps.go      the notifications
//
// The library gosnmp encodes and encrypts messages. It is a client, and accepts messages that an agent must refuse, so
// usm.go reads each header itself and passes only an authenticated message to the library.
package snmp
