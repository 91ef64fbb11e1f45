#!/usr/bin/env bash
# Builds CACHE/debian-3.img unless it exists. Increase the number when the content changes.
# The image is a stock Debian 13 on a GPT disk with an EFI system partition (systemd-boot) and an ext4 root.
# It has the dependencies of the Debian package of Bumpless, because the package's test has no network.
# Its serial console logs in as root automatically. The packages come from this machine's apt mirror.
set -euo pipefail

cache=$1
image=$cache/debian-3.img
[ ! -e "$image" ] || exit 0
[ "$(id -u)" -eq 0 ] || { echo 'debian: run this script once as root; it installs packages into a chroot' >&2; exit 1; }

missing=()
need() { # file, package
  [ -e "$1" ] || missing+=("$2")
}
need /usr/bin/mmdebstrap mmdebstrap
need /usr/bin/mcopy mtools
need /usr/sbin/mkfs.vfat dosfstools
need /usr/sbin/sfdisk fdisk
need /usr/lib/systemd/boot/efi/systemd-bootx64.efi systemd-boot-efi
if [ ${#missing[@]} -gt 0 ]; then
  echo "debian: install ${missing[*]}"
  DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "${missing[@]}" >/dev/null
fi

tmp=$(realpath "$(mktemp -d "$cache/debian-XXXXXX")")
root=$tmp/root

# clean_up removes the temporary folder. After an interrupted build, this machine's /proc, /sys and /dev may
# still be mounted inside it. They are unmounted first, so that rm never descends into them.
clean_up() {
  local mount
  while read -r mount; do
    umount "$mount" || { echo "debian: $mount is still mounted: unmount it, then delete $tmp" >&2; return; }
  done < <(awk -v below="$tmp/" 'index($5, below) == 1 {print $5}' /proc/self/mountinfo | sort -r)
  rm -rf --one-file-system "$tmp"
}
trap clean_up EXIT
trap 'exit 1' INT TERM
readonly RELEASE=trixie
mirror=$(apt-get indextargets --format '$(SITE) $(RELEASE) $(REPO_URI)' | awk '$1 !~ /security/ && $2 !~ /security/ {print $3; exit}')

echo "debian: install $RELEASE into a folder"
mmdebstrap --quiet --variant=minbase --include=systemd-sysv,dbus,udev,iproute2,qemu-guest-agent,initramfs-tools,linux-image-cloud-amd64 \
  --include=nftables,qemu-system-x86,qemu-utils --keyring=/usr/share/keyrings/debian-archive-keyring.gpg \
  --dpkgopt='path-exclude=/usr/share/doc/*' --dpkgopt='path-exclude=/usr/share/locale/*' --dpkgopt='path-exclude=/usr/share/man/*' \
  "$RELEASE" "$root" "$mirror"

echo debian >"$root/etc/hostname"
echo 'LABEL=root / ext4 defaults 0 1' >"$root/etc/fstab"
mkdir -p "$root/etc/systemd/system/serial-getty@ttyS0.service.d"
printf '[Service]\nExecStart=\nExecStart=-/sbin/agetty --autologin root --noclear %%I linux\n' \
  >"$root/etc/systemd/system/serial-getty@ttyS0.service.d/autologin.conf"

# mib FOLDER prints the folder's size in MiB, plus 25 % and 64 MiB of headroom.
mib() { echo $(($(du -sm "$1" | cut -f1) * 5 / 4 + 64)); }

echo 'debian: make the disk'
esp=$tmp/esp.img esp_mib=96
truncate -s ${esp_mib}M "$esp"
/usr/sbin/mkfs.vfat -F 32 -n ESP "$esp" >/dev/null
mmd -i "$esp" ::EFI ::EFI/BOOT ::loader ::loader/entries
mcopy -i "$esp" /usr/lib/systemd/boot/efi/systemd-bootx64.efi ::EFI/BOOT/BOOTX64.EFI
mcopy -i "$esp" "$root"/boot/vmlinuz-* ::vmlinuz
mcopy -i "$esp" "$root"/boot/initrd.img-* ::initrd
printf 'title Debian\nlinux /vmlinuz\ninitrd /initrd\noptions root=LABEL=root console=ttyS0 quiet\n' >"$tmp/debian.conf"
mcopy -i "$esp" "$tmp/debian.conf" ::loader/entries/debian.conf

size=$(mib "$root")
/usr/sbin/mke2fs -q -t ext4 -L root -d "$root" "$tmp/root.img" "${size}M"
truncate -s $((size + esp_mib + 2))M "$tmp/debian.img"
/usr/sbin/sfdisk --quiet "$tmp/debian.img" <<PARTITIONS
label: gpt
start=1MiB, size=${esp_mib}MiB, type=uefi, name=esp
start=$((esp_mib + 1))MiB, size=${size}MiB, type=linux, name=root
PARTITIONS
dd if="$esp" of="$tmp/debian.img" bs=1M seek=1 conv=notrunc,sparse status=none
dd if="$tmp/root.img" of="$tmp/debian.img" bs=1M seek=$((esp_mib + 1)) conv=notrunc,sparse status=none
mv "$tmp/debian.img" "$image"
echo "debian: $image, $(du -m "$image" | cut -f1) MiB"
