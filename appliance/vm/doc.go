// Package vm describes guests independently of the hypervisor that runs them.
//
// A [Spec] defines a guest. An [Instance] is one incarnation of a guest on this host, identified by the guest's
// name and an epoch. The packages vm/qemu and vm/xen implement [Hypervisor]; both embed a [Store], which holds
// the specs and one directory for each instance. [Capabilities] describes what a host can run, so that an
// impossible move is rejected before it starts.
//
// This package imports neither driver.
package vm
