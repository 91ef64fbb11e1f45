package snmp

// Run is the front end without its process.
var Run = run
