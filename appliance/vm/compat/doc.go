// Package compat knows between which point releases of QEMU, such as 10.0.2 and 10.0.13, a
// running guest may move: where that was tried, from the one to the other, with the machine type
// and the accelerator of the guest. Package trial tries it.
//
// Records come with the program (published.json, `make test-long ONLY=point-releases`), and are kept on each host
// that tried a pair itself. Both hosts of a move tell theirs, so that one record on one of them is
// enough.
package compat
