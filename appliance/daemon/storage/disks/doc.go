// Package disks keeps the images of guests' disks on this host in agreement with the cluster state.
//
// It checks the images before every start, writes each new generation into their marks, and reports images that cannot
// be used. It proves by a probe that a disk is shared or local as defined. It also handles the `disk` commands.
//
// Package ha/replicated decides which image is current, and package storage/diskmark reads and writes the marks.
package disks
