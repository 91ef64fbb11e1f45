// Package hostmem says how much memory this host has for guests, in ordinary and in huge pages, and how
// much of it a process has taken.
package hostmem
