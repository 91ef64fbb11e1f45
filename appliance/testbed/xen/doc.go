// Package xen runs Xen hosts on a machine without hardware virtualization. Each host is a QEMU that emulates AMD's SVM
// with nested paging, so that Xen can run PVH guests in it. All parts come from Debian 12:
//
//	QEMU 7.2    under QEMU 10 a PVH guest stops at its first instruction
//	Xen 4.17    hypervisor and xl; dom0 has both, and a server that runs commands
//	Linux 6.1   kernel of dom0 and of the guests
//
// A host's file system is an initramfs, so nothing survives a power cut.
//
//	parts, err := xen.Prepare(ctx, "out/cache", progress)
//	host, err := xen.Start(parts, xen.Options{Name: "host-a", Log: "out/xen/host-a.log"})
//	out, err := host.Run(ctx, "xl list")
//
// Inside a host, 10.0.2.2 is this machine's loopback interface. `/init dial ADDRESS COMMAND` runs a command on another
// host and connects it to standard input and output. ADDRESS is that host's Host.Address, or a proxy in front of it.
package xen
