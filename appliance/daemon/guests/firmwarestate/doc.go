// Package firmwarestate keeps the UEFI variables and the TPM state of guests: it saves their files to the cluster
// state, restores them before a start, and deletes them with the guest. replicated.State.EvaluateFirmware decides
// whether the files or the cluster state are newer.
//
//	state_dir/firmware.key                       this server's private key (X25519)
//	state_dir/guests/NAME/uefi-variables.fd      written by QEMU
//	state_dir/guests/NAME/tpm/                   written by swtpm
//	state_dir/guests/NAME/firmware.json          the label: the version of those files
//	state_dir/guests/NAME/firmware-set-aside/    states that were given up, one archive each
//
// The files are synced, and the label gets the new version, before a save is proposed. So after a power cut the label
// is never older than a save that came from these files, and the files are never older than their label.
//
// Each server publishes its public key in the cluster state, and the saved state is encrypted for all of these keys.
// A server that has lost its key creates a new one, and any other server then encrypts the state for it.
package firmwarestate
