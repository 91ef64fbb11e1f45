#!/usr/bin/env bash
# disk.sh IMAGE KERNEL INITRD CMDLINE creates a qcow2 image of 24 MiB that boots under UEFI.
# Partition 1 holds systemd-boot, the kernel and the initrd. Partition 2 is blank, for the guest's data.
set -euo pipefail
work=$(mktemp -d)
trap 'rm -r "$work"' EXIT
cd "$work"

truncate -s 20M esp
/usr/sbin/mkfs.vfat -F 16 esp
mmd -i esp ::EFI ::EFI/BOOT ::loader ::loader/entries
mcopy -i esp /usr/lib/systemd/boot/efi/systemd-bootx64.efi ::EFI/BOOT/BOOTX64.EFI
mcopy -i esp "$2" ::vmlinuz
mcopy -i esp "$3" ::initrd
printf 'title guest\nlinux /vmlinuz\ninitrd /initrd\noptions %s\n' "$4" | mcopy -i esp - ::loader/entries/guest.conf

truncate -s 24M raw
# The MBR's partition table: an EFI system partition from 1 to 21 MiB, and a Linux partition up to 24 MiB.
printf '\0\0\0\0\xef\0\0\0\0\x08\0\0\0\xa0\0\0\0\0\0\0\x83\0\0\0\0\xa8\0\0\0\x18\0\0' |
  dd of=raw bs=1 seek=446 conv=notrunc
printf '\x55\xaa' | dd of=raw bs=1 seek=510 conv=notrunc
dd if=esp of=raw bs=1M seek=1 conv=notrunc,sparse
qemu-img convert -O qcow2 raw "$1"
