// Package recorder writes the site's signed records (see package evidence). It follows the events of the Raft log,
// collects each host's measurements, gets a second host's signature, and distributes the record to all hosts.
package recorder
