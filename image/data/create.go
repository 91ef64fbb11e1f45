package data

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"bumpless/image/luks"
	"bumpless/image/tpm"
)

// create erases and formats the partition. If encryption with the TPM fails, it creates an unencrypted partition, so
// that the host can still boot.
func (p Partition) create(chip *tpm.TPM) error {
	if err := Wipe(p.Device); err != nil {
		return err
	}
	if chip != nil {
		err := p.createEncrypted(chip)
		if err == nil {
			return nil
		}
		p.Warn(fmt.Errorf("the data partition is not encrypted: %w", err))
		if err := Wipe(p.Device); err != nil {
			return err
		}
	}
	return p.format(p.Device)
}

func (p Partition) createEncrypted(chip *tpm.TPM) error {
	recovery := luks.NewRecoveryKey()
	if err := luks.Create(p.Device, recovery, chip); err != nil {
		return err
	}
	if err := luks.OpenWith(p.Device, mapping, recovery); err != nil {
		return err
	}
	if err := p.format(mappingDevice); err != nil {
		return errors.Join(err, luks.Close(mapping))
	}
	err := os.WriteFile(filepath.Join(p.Dir, recoveryFile), []byte(recovery), 0o600)
	if err == nil {
		unix.Sync()
		err = luks.Finish(p.Device)
	}
	if err != nil {
		return errors.Join(err, p.unmount(luks.Encrypted))
	}
	return nil
}

// format makes the file system and mounts it.
func (p Partition) format(device string) error {
	if err := run("mke2fs", "-q", "-F", "-t", "ext4", "-L", "bumpless-data", device); err != nil {
		return err
	}
	return p.mount(device)
}
