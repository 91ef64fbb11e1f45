// Package build creates bootable images from Debian packages: the appliance's disk image and update bundle, and the
// kernel and initramfs for test guests.
//
// All output is reproducible: the same packages and programs produce the same bytes. Downloads are cached.
package build
