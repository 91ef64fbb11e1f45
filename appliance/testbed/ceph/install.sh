#!/usr/bin/env bash
# Installs the missing packages for the Ceph tests: a monitor, an OSD, Ceph's tools, and the RBD driver for the
# installed QEMU. It does not start any Ceph daemon.
set -euo pipefail

qemu=$(dpkg-query -W -f '${Version}' qemu-system-x86)
packages=()
for program in ceph-mon ceph-osd rbd:ceph-common; do
  command -v "${program%%:*}" >/dev/null 2>&1 || packages+=("${program##*:}")
done
# QEMU loads only drivers from exactly the same build.
[ "$(dpkg-query -W -f '${Version}' qemu-block-extra 2>/dev/null || true)" = "$qemu" ] || packages+=("qemu-block-extra=$qemu")
[ ${#packages[@]} -gt 0 ] || exit 0

if [ "$(id -u)" -ne 0 ]; then
  echo "install: missing: ${packages[*]}: run \`make test-long ONLY=ceph\` once as root" >&2
  exit 1
fi
echo "install: ${packages[*]}"
export DEBIAN_FRONTEND=noninteractive
apt-get update -qq
apt-get install -y -qq --no-install-recommends -o DPkg::Lock::Timeout=300 "${packages[@]}" >/dev/null
