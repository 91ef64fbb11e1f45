// Package ceph runs a small Ceph cluster next to a test bed, using Debian's packages. It has one monitor and one OSD
// that stores its objects in memory. The hosts reach it over LAN A. As on real servers, they find its address and
// a user's key in /etc/ceph.
//
// The Ceph processes run in the test bed's namespaces and exit with the program, even if it crashes.
// The machine's real /etc/ceph is not modified.
package ceph
