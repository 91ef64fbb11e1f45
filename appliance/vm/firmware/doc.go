// Package firmware manages the boot firmware and the emulated TPM of QEMU guests. It creates their files on this
// host and builds their QEMU arguments.
package firmware
