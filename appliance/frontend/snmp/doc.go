// Package snmp is the front end that serves the view by SNMPv3, and sends a trap for each change of an alarm. It is
// read-only, and accepts only requests that are authenticated and encrypted (authPriv).
//
// The library gosnmp encodes and encrypts messages. It is a client, and accepts messages that an agent must refuse, so
// usm.go reads each header itself and passes only an authenticated message to the library.
package snmp
