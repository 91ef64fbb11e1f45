// Package rbd describes disks that lie in a Ceph cluster, as images of its block device (RBD).
//
// QEMU reaches them itself, by its driver rbd, so that no host has to map them. Every host
// reaches the same image: to the site it is a shared disk. What a host needs is that driver
// (Debian: qemu-block-extra), the cluster's address, and the key of the user.
//
// Ceph gives an image's exclusive lock to whoever writes to it. So it follows a guest that moves,
// but does not keep a second copy from the image, as the lock of a file does; after the loss of
// a host, whoever takes the lock has Ceph refuse all further writes of the former owner.
package rbd
