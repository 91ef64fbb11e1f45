// Package compat records between which QEMU point releases, such as 10.0.2 and 10.0.13, a running guest may move.
// A move is allowed if it has been tested in that direction, with the guest's machine type and accelerator.
// Package vm/qemu/compattest runs the test.
//
// Some records are built into the program (published.json, made by `make test-long ONLY=point-releases`). A host
// also stores the records of its own tests. The two hosts of a move exchange their records, so a record on either
// host is enough.
package compat
