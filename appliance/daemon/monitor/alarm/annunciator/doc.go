// Package annunciator decides which alarms an operator sees. It is pure: it takes the time as a value and does no I/O.
//
//	conditions on one host --Delays--> the host's report --+
//	the reports of the other hosts ------------------------+--List--> the site's alarms
//	the cluster state: latches and handlings --------------+
//
// List gives the same result on every host that has the same reports and the same cluster state. The terms come from
// IEC 62682 (ISA-18.2).
package annunciator
