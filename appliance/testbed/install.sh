#!/usr/bin/env bash
# Installs the missing dependencies of the build, the tests and the demo: QEMU 10 or later, tshark and some
# small tools. It lists the changes before it makes any. Installed packages are left alone, so a second run needs no
# network.
#
# Debian 13 has QEMU 10. On Debian 12 the script adds bookworm-backports from the machine's apt mirror.
set -euo pipefail

readonly QEMU_MAJOR=10
readonly BACKPORTS=/etc/apt/sources.list.d/bumpless-backports.sources

unsupported() {
  echo "install: $1" >&2
  echo 'install: the demo and the tests need Debian 12 or 13 on x86-64. Use a virtual machine with that system.' >&2
  exit 1
}
[ "$(uname -sm)" = 'Linux x86_64' ] || unsupported "this machine is $(uname -sm)"

missing=()
need() { # command, package
  command -v "$1" >/dev/null 2>&1 || missing+=("$2")
}

qemu_major() {
  qemu-system-x86_64 --version 2>/dev/null | sed -n 's/^QEMU emulator version \([0-9]*\)\..*/\1/p'
}

# The relay is tested with `virsh migrate`. That needs a libvirt that sets QEMU's switchover-ack capability,
# which version 9.0 in Debian 12 does not.
readonly LIBVIRT_MAJOR=11
libvirt_major() {
  /usr/sbin/libvirtd --version 2>/dev/null | sed -n 's/.*libvirtd (libvirt) \([0-9]*\)\..*/\1/p'
}

# kernel_known succeeds if the cloud kernel is cached or in apt's package lists. The guest's build needs it.
kernel_known() {
  compgen -G 'out/cache/kernel/*' >/dev/null || apt-cache show linux-image-cloud-amd64 >/dev/null 2>&1
}

need ip iproute2
need tc iproute2
need tshark tshark
need xz xz-utils
need gcc gcc
need ipmi_sim openipmi
need ptp4l linuxptp
need systemd-analyze systemd # tests of the unit file run it in namespaces
need pgrep procps
need swtpm swtpm
need mksquashfs squashfs-tools # the appliance's image
need mcopy mtools
[ -x /usr/sbin/mkfs.fat ] || missing+=(dosfstools)
[ -x /usr/sbin/veritysetup ] || missing+=(cryptsetup-bin)
[ -x /usr/sbin/depmod ] || missing+=(kmod)
[ -x /usr/sbin/mke2fs ] || missing+=(e2fsprogs) # /usr/sbin is not in every user's PATH
[ -e /usr/share/OVMF/OVMF_CODE_4M.fd ] || missing+=(ovmf) # firmware of guests that boot from a disk
[ -e /usr/lib/systemd/boot/efi/systemd-bootx64.efi ] || missing+=(systemd-boot-efi) # boots test guests from their disks
compgen -G '/usr/lib/*/faketime/libfaketime.so.1' >/dev/null || missing+=(libfaketime) # slows emulated clocks
[ -x /usr/sbin/nft ] || missing+=(nftables)
need chromium chromium # tests the web page
need ssh-keygen openssh-client # verifies the signature of a release
need snmpwalk snmp
need smilint smitools
[ -e /usr/share/fonts/truetype/dejavu/DejaVuSans.ttf ] || missing+=(fonts-dejavu-core)
compgen -G '/usr/lib/*/libnetsnmptrapd.so.*' >/dev/null || missing+=(libnetsnmptrapd40)

# These packages would start a service or need a large runtime, so they are only unpacked. erlang-snmp has the base
# MIBs that smilint needs.
readonly UNPACKED=/usr/local/lib/bumpless-tests
unpack=()
command -v promtool >/dev/null 2>&1 || unpack+=("$(apt-cache show promtool >/dev/null 2>&1 && echo promtool || echo prometheus)")
command -v snmptrapd >/dev/null 2>&1 || unpack+=(snmptrapd)
[ -e $UNPACKED/mibs/SNMPv2-SMI.mib ] || unpack+=(erlang-snmp)
old_qemu=no
[ "$(qemu_major || true)" -ge "$QEMU_MAJOR" ] 2>/dev/null || old_qemu=yes
# qemu-img creates and inspects disk images. It is installed from the same source as QEMU.
command -v qemu-img >/dev/null 2>&1 || old_qemu=yes

old_libvirt=no
[ "$(libvirt_major || true)" -ge "$LIBVIRT_MAJOR" ] 2>/dev/null && command -v virsh >/dev/null 2>&1 || old_libvirt=yes

if [ ${#missing[@]} -eq 0 ] && [ ${#unpack[@]} -eq 0 ] && [ $old_qemu = no ] && [ $old_libvirt = no ] && kernel_known; then
  exit 0
fi

wanted=("${missing[@]}")
[ $old_qemu = no ] || wanted+=(qemu-system-x86 qemu-utils)
[ $old_libvirt = no ] || wanted+=(libvirt-daemon libvirt-daemon-driver-qemu libvirt-clients)
ID= VERSION_ID= VERSION_CODENAME= PRETTY_NAME='an unknown system'
[ ! -e "${OS_RELEASE:=/etc/os-release}" ] || . "$OS_RELEASE"
case $ID-$VERSION_ID in
debian-12 | debian-13) ;;
*) unsupported "this machine runs $PRETTY_NAME, and lacks Debian's ${wanted[*]} ${unpack[*]} linux-image-cloud-amd64" ;;
esac
backports=no
[ $old_qemu$old_libvirt = nono ] || [ "$VERSION_CODENAME" != bookworm ] || backports=yes

echo 'install: the demo and the tests need these changes to this machine:'
echo "  update apt's package lists"
[ $backports = no ] || [ -e "$BACKPORTS" ] || echo "  add the source bookworm-backports, in $BACKPORTS"
[ ${#wanted[@]} -eq 0 ] || echo "  install, with their dependencies: $(printf '%s\n' "${wanted[@]}" | sort -u | xargs)"
[ ${#unpack[@]} -eq 0 ] || echo "  unpack into $UNPACKED, with links in /usr/local/bin: ${unpack[*]}"
if [ "$(id -u)" -ne 0 ]; then
  echo "install: run \`make deps\` once as root; the rest needs no root where the kernel allows user namespaces" >&2
  exit 1
fi

# mirror prints the URI of the first Debian archive that apt uses.
mirror() {
  apt-get indextargets --format '$(SITE) $(RELEASE) $(REPO_URI)' 2>/dev/null | awk '$1 !~ /security/ && $2 !~ /security/ {print $3; exit}'
}

add_backports() {
  local uri keyring=/usr/share/keyrings/debian-archive-keyring.gpg
  uri=$(mirror)
  [ -n "$uri" ] || { echo 'install: apt knows no Debian mirror: set one up in /etc/apt/sources.list.d first' >&2; exit 1; }
  echo "install: add bookworm-backports from the machine's own mirror ($BACKPORTS)"
  printf 'Types: deb\nURIs: %s\nSuites: bookworm-backports\nComponents: main\nSigned-By: %s\n' "$uri" "$keyring" >"$BACKPORTS"
}

export DEBIAN_FRONTEND=noninteractive
qemu_from=()
if [ $backports = yes ]; then
  [ -e "$BACKPORTS" ] || add_backports
  qemu_from=(-t bookworm-backports)
fi
# install waits up to 300 s for the dpkg lock, because another installation may be running.
install() { apt-get install -y -qq --no-install-recommends -o DPkg::Lock::Timeout=300 "$@" >/dev/null; }
echo 'install: read the package lists'
apt-get update -qq
if [ ${#missing[@]} -gt 0 ]; then
  echo "install: ${missing[*]}"
  install "${missing[@]}"
fi
if [ ${#unpack[@]} -gt 0 ]; then
  echo "install: unpack ${unpack[*]} into $UNPACKED"
  scratch=$(mktemp -d)
  trap 'rm -rf "$scratch"' EXIT
  (cd "$scratch" && apt-get download -qq -o APT::Sandbox::User=root "${unpack[@]}")
  for package in "$scratch"/*.deb; do dpkg-deb -x "$package" "$scratch/root"; done
  mkdir -p $UNPACKED/mibs
  for program in "$scratch"/root/usr/bin/promtool "$scratch"/root/usr/sbin/snmptrapd; do
    [ ! -e "$program" ] || { cp "$program" $UNPACKED/ && ln -sf "$UNPACKED/${program##*/}" /usr/local/bin/; }
  done
  find "$scratch/root" -path '*/snmp-*/mibs/*.mib' -exec cp -t $UNPACKED/mibs {} +
fi
if [ $old_qemu = yes ]; then
  echo "install: QEMU $QEMU_MAJOR"
  install "${qemu_from[@]}" qemu-system-x86 qemu-utils
fi
if [ $old_libvirt = yes ]; then
  echo "install: libvirt $LIBVIRT_MAJOR"
  install "${qemu_from[@]}" libvirt-daemon libvirt-daemon-driver-qemu libvirt-clients
fi
major=$(qemu_major || true)
[ "${major:-0}" -ge "$QEMU_MAJOR" ] || { echo "install: QEMU ${major:-none} is here, $QEMU_MAJOR is needed and the mirror does not have it" >&2; exit 1; }
