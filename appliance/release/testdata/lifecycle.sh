#!/bin/sh
# Installs, upgrades and purges the package on a blank Debian, while a guest runs. The current folder has old.deb and
# new.deb.
set -eu

fail() {
  echo "FAILED: $*"
  journalctl --no-pager -n 30 -u bumpless
  exit 1
}
await() {
  for _ in $(seq 120); do
    if "$@" >/dev/null 2>&1; then return; fi
    sleep 1
  done
  "$@" || fail "timeout: $*"
}
shows() { # text, command
  text=$1
  shift
  "$@" 2>&1 | tee /dev/stderr | grep -F -- "$text" >/dev/null
}
guest() { grep -l '^qemu-system' /proc/[0-9]*/comm 2>/dev/null | sed 's/comm$/cmdline/' | xargs grep -l 'guest=trial'; }
daemon() { systemctl show --value -p MainPID bumpless; }
files() { find / -xdev -iname '*bumpless*' | sort; }

echo '# install'
[ "$(cut -d. -f1 /etc/debian_version)" = 13 ] || fail 'this is not Debian 13'
[ -z "$(files)" ] || fail 'the machine is not blank'
dpkg -i old.deb
[ "$(daemon)" = 0 ] || fail 'the installation started the daemon'

echo '# start a site with one guest'
modprobe softdog soft_noboot=1
ip address add 10.77.1.1/32 dev lo
ip link add br-bus up type bridge
ip link add bus0 up master br-bus type veth peer name cable
ip link set cable up
mkdir -p /srv/guests /var/lib/bumpless/disks
echo data >/var/lib/bumpless/disks/kept.img
# The smallest kernel that QEMU accepts. It only halts the CPU.
truncate -s 4096 /srv/guests/kernel /srv/guests/initrd
printf '\001' | dd of=/srv/guests/kernel bs=1 seek=497 conv=notrunc status=none
printf '\353\146HdrS\002\002\0\0\0\0\0\0\0\0\0\001' | dd of=/srv/guests/kernel bs=1 seek=512 conv=notrunc status=none
printf '\364\353\375' | dd of=/srv/guests/kernel bs=1 seek=616 conv=notrunc status=none
cat >site.yaml <<SITE
version: 1
site: test
qemu: {accel: tcg}
timing: {lease_ms: 20000, election_ms: 2000, watchdog_timeout_ms: 30000}
hosts:
  - {name: debian, role: server, lan_a: 10.77.1.1, memory_for_guests_mib: 64, bus_bridge: br-bus, watchdog: {kind: device}}
SITE
cat >trial.yaml <<GUEST
name: trial
memory_mib: 16
kernel: /srv/guests/kernel
initrd: /srv/guests/initrd
mac: "52:54:00:00:01:01"
budget_ms: 300
failover: pinned
preferred_host: debian
GUEST
echo 'correct horse battery' >password
bumpless site create test --name debian --defaults site.yaml --user anna --password-file password
await bumpless guest add trial.yaml
await shows running bumpless guest list
await guest
before="$(daemon) $(guest)"

echo '# upgrade'
shows 'still runs the previous version' dpkg -i new.deb || fail 'the upgrade does not mention the restart'
[ "$(dpkg-query -Wf '${Version} ${Status}' bumpless)" = '0.1.1 install ok installed' ] || fail 'the upgrade failed'
[ "$(daemon) $(guest)" = "$before" ] || fail 'the upgrade restarted the daemon or the guest'
await shows 'was replaced or removed' bumpless alarm list --json
before=$(guest)
systemctl restart bumpless
await shows running bumpless guest list
[ "$(guest)" = "$before" ] || fail 'the new daemon restarted the guest'

echo '# refuse a removal'
shows 'its daemon is running' dpkg --remove bumpless || fail 'a running daemon was not refused'
systemctl stop bumpless
shows 'guests are running: trial' dpkg --purge bumpless || fail 'a running guest was not refused'
systemctl start bumpless
await shows running bumpless guest list
[ "$(guest)" = "$before" ] || fail 'a refused removal stopped the guest'

echo '# purge'
bumpless guest stop trial --now --force
systemctl stop bumpless
shows 'kept /var/lib/bumpless/disks' dpkg --purge bumpless || fail 'purge does not name the disks'
[ "$(files)" = /var/lib/bumpless ] || fail "purge left $(files)"
[ "$(find /var/lib/bumpless -mindepth 1 | xargs)" = '/var/lib/bumpless/disks /var/lib/bumpless/disks/kept.img' ] ||
  fail "purge left $(find /var/lib/bumpless)"
echo 'all steps passed'
