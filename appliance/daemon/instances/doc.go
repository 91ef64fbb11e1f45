// Package instances starts, continues, kills and observes the copies of guests on this host,
// as the HA core orders, and says which guests the host can take.
package instances
