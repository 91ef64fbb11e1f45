// Package rbd describes guest disks that are stored in a Ceph cluster as RADOS block device (RBD) images.
//
// QEMU accesses them directly with its rbd driver, so no host has to map them. All hosts access the same image, so it
// counts as a shared disk. Each host needs that driver (Debian: qemu-block-extra), the cluster's address, and the
// Ceph user's key.
//
// Ceph passes an image's exclusive lock to whichever client writes. The lock therefore follows a guest that moves,
// but unlike a file lock it does not keep a second instance out. After a host fails, the client that takes over the
// lock makes Ceph reject all further writes from the former owner.
package rbd
