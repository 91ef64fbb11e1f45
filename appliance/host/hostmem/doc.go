// Package hostmem reports how much memory this host has available for guests, in normal and huge pages, and how much
// memory a process has allocated.
package hostmem
