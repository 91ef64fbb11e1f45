package config

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// full is a valid site file that sets every field, each on its own line.
const full = `version: 1
site: north
state_dir: /var/lib/bumpless
run_dir: /run/bumpless
pki_dir: /etc/bumpless/pki
timing:
  lease_ms: 3000
  leader_lease_ms: 1000
  watchdog_timeout_ms: 4000
  reset_time_ms: 2000
  election_ms: 500
qemu:
  binary: qemu-system-x86_64
  accel: kvm
move:
  policy: bumpless
  margin_ms: 30
  resume_latency_ms: 100
  timeout_s: 600
hosts:
  - name: host-a
    role: server
    lan_a: 10.1.0.1
    lan_b: 10.2.0.1
    bus_address: 10.3.0.1
    contact:
      device: /dev/gpiochip0
      line: 3
      toggle: true
    management:
      address: 10.4.0.1
    api_port: 7002
    memory_for_guests_mib: 16384
    guest_cpus: [2, 3]
    hypervisor: qemu
    bus_bridge: br-bus
    bus_port: eth2
    networks: {process: br-proc}
    devices: {}
    watchdog:
      kind: device
      path: /dev/watchdog
    console:
      device: /dev/ttyS0
      baud: 115200
      role: OPERATOR
    fence:
      kind: redfish
      address: 10.9.0.1
      user: fence
      password_file: /etc/bumpless/fence
      ca_file: /etc/bumpless/bmc.crt
      insecure: false
      program: ""
      stay_off: false
    wake_mac: 52:54:00:00:0f:01
    health_fixture: ""
  - {name: host-b, role: server, lan_a: 10.1.0.2, memory_for_guests_mib: 8192, bus_bridge: br, networks: {process: eth5.7}, watchdog: {kind: device}}
  - {name: witness, role: witness, lan_a: 10.1.0.3}
guests:
  - name: main1
    memory_mib: 2048
    vcpus: 2
    huge_pages: 2M
    topology:
      sockets: 1
      dies: 1
      cores: 2
      threads: 1
    preferred_cpus: []
    realtime_priority: 0
    uuid: 6c1b5f0e-3b0f-4a38-9f6a-0c2f4b1a2d3e
    smbios: {system_serial: "0123"}
    oem_strings: [a]
    clock: Europe/Paris
    disable: [hpet, s3]
    device_addresses: {}
    cpus: shared
    hypervisor: qemu
    machine: pc-q35-10.0
    cpu: host
    firmware: ""
    kernel: /vmlinuz
    initrd: /initrd
    cmdline: console=ttyS0
    os: linux
    mac: 52:54:00:00:01:01
    ports:
      - network: process
        mac: 52:54:00:00:02:01
        vlan: 7
        model: virtio
        vhost: false
        link: down
        pci_address: "0000:01:00.0"
    source_macs: [any]
    max_frames_per_s: 20000
    budget_ms: 300
    redundancy_group: bay-1
    preferred_host: host-a
    autostart: true
    failover: auto
    standby: auto
    disks:
      - path: /var/lib/main1.img
        kind: local
        format: raw
        size_mib: 1024
        replicate: true
        image: debian-13
        bus: virtio
        serial: LIC-1
        wwn: ""
        pci_address: "0000:00:05.0"
        ceph_user: ""
        ceph_monitors: []
      - {path: /srv/main1.qcow2, kind: shared, format: qcow2}
    display: false
    agent: true
    devices: []
    tpm: false
    watchdog: reset
    heartbeat_ms: 10
    boot_timeout_s: 60
    restart_when_silent_ms: 5000
    streams:
      - goose: MAIN1LD0/LLN0$GO$gcbTrip
        sv: ""
        scd: ""
        ied: ""
        address: 01:0c:cd:01:00:01
        max_time_ms: 1000
        of_partner: false
        rate_per_s: 4000
        conf_rev: 1
        members: [2]
      - {sv: MU01, rate_per_s: 4800}
      - {scd: /etc/bumpless/station.scd, ied: MAIN1}
  - {name: main2, memory_mib: 16, kernel: /k, initrd: /i, mac: 52:54:00:00:01:02, budget_ms: 300, redundancy_group: bay-1}
links:
  lan_a:
    capacity_mbit_per_s: 1000
    reserve_mbit_per_s: 10
  lan_b:
    capacity_mbit_per_s: 1000
    reserve_mbit_per_s: 10
vlans: {process: 20}
ptp:
  client: true
  domain: 0
backup:
  public_keys: [age1vua0rweva06v3aazcz847g9zyvnavv2rucp83qg904y70wl4u42qgxktd5]
  target: sftp://north@192.0.2.10/backups
  server_key: SHA256:47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFU
  interval_hours: 24
  window: daily 02:00-04:00
  verify_days: 7
  keep: 30
  rate_mbit_per_s: 200
  exclude: [main2]
access:
  notice: ["Authorised use only: all actions are recorded."]
  idle_timeout_s: 900
drill_approval_s: 600
drills:
  - kind: move
    target: main1
    interval_days: 30
    window: sun 02:00-04:00
automation:
  evacuate: act
  restore: act
  relieve: advise
  spread: advise
  consolidate: advise
  restore_after_s: 600
  sustained_load_s: 300
  share_host: maintenance
health:
  thresholds:
    - rule: temperature
      degraded: 80
      failing: 95
  accepted:
    - host: a
      component: sda
      rule: sata_unreadable
      state: degraded
      count: 2
revision: 1
users:
  - name: alice
    role: ENGINEER
    password: pbkdf2-sha256:1000:MDEyMzQ1Njc4OWFiY2RlZg:cBg8D2DungRB9k76szThf5ehfyBz991ay6PT8Srwk4M
    signature: AAAA
disk_dirs: [/srv/guests]
numbers:
  hosts: {host-a: 1}
  guests: {main1: 1}
  streams: {}
management:
  ntp: [10.4.0.9]
  router: 10.4.0.254
  tls:
    cert_file: /etc/bumpless/management.crt
    key_file: /etc/bumpless/management.key
  web:
    enabled: true
    port: 8443
  metrics:
    enabled: true
    port: 9100
  snmp:
    enabled: true
    port: 1161
    contact: control centre
    users:
      - name: noc
        authentication: sha512
        authentication_file: /etc/bumpless/snmp-authentication
        privacy: aes256
        privacy_file: /etc/bumpless/snmp-privacy
    traps:
      - address: 10.4.0.9:1162
        user: noc
  syslog:
    server: 10.1.0.9:6514
    ca_file: /etc/bumpless/utility.crt
    server_name: logs.example
    cert_file: /etc/bumpless/syslog.crt
    key_file: /etc/bumpless/syslog.key
  webhook:
    url: https://alarms.example/north
    ca_file: /etc/bumpless/utility.crt
    token_file: /etc/bumpless/webhook-token
  iec61850:
    enabled: true
    name: NORTH_HA
    client_ca_file: /etc/bumpless/gateways.crt
    plain: false
    drain_clients: [gateway]
    goose:
      enabled: true
      address: 01:0c:cd:01:01:00
      appid: 100
      vlan: 5
`

// indexOf returns the index of the line that sets the field in the test configuration named full. It searches for each
// component of the field's path in turn.
func indexOf(t *testing.T, field string) int {
	t.Helper()
	lines := strings.Split(full, "\n")
	at := 0
	for _, word := range strings.Split(strings.ReplaceAll(strings.TrimPrefix(field, "$."), "[0]", ""), ".") {
		for ; at < len(lines) && !strings.HasPrefix(strings.TrimLeft(lines[at], " -"), word+":"); at++ {
		}
	}
	if at == len(lines) {
		t.Fatalf("%s is not in the file", field)
	}
	return at
}

// put returns the test configuration named full with one field set to a new value, and the 1-based position of that
// value.
func put(t *testing.T, field, value string) (text string, line, column int) {
	lines := strings.Split(full, "\n")
	at := indexOf(t, field)
	name, _, _ := strings.Cut(lines[at], ":")
	lines[at] = name + ": " + value
	return strings.Join(lines, "\n"), at + 1, len(name) + 3
}

func text(n int) string { return strings.Repeat("x", n) }

var bounds = []struct{ field, value, want string }{
	{"$.version", "0", "0, this release understands 1"},
	{"$.version", "2", "2, this release understands 1"},
	{"$.site", `""`, "1 to 64 bytes"},
	{"$.site", text(65), "1 to 64 bytes"},
	{"$.site", `"a\nb"`, `"a\nb" has an unprintable character at byte 1`},
	{"$.site", `"a\u202eb"`, "has an unprintable character"},
	{"$.state_dir", "var/lib", "want an absolute path"},
	{"$.state_dir", "/" + text(255), "at most 255 bytes"},
	{"$.run_dir", "run", "want an absolute path"},
	{"$.run_dir", "/run/a,b", "a comma"},
	{"$.run_dir", "/" + text(40), "41 bytes long, at most 40"},
	{"$.pki_dir", `""`, "want an absolute path"},
	{"$.disk_dirs", "/srv", "want a list"},
	{"$.management.syslog.server", "logs.example", "want ADDRESS:PORT"},
	{"$.management.syslog.server", "logs.example:0", "want ADDRESS:PORT"},
	{"$.management.syslog.ca_file", "ca.crt", "want an absolute path"},
	{"$.management.syslog.server_name", "a_b", "want a DNS name or an address"},
	{"$.management.syslog.cert_file", `""`, "want an absolute path"},
	{"$.management.syslog.key_file", `""`, "want an absolute path"},
	{"$.management.webhook.url", "http://alarms.example", "want an https URL"},
	{"$.management.webhook.url", "https://a:b@alarms.example", "must not contain a user or a password"},
	{"$.management.webhook.ca_file", "ca.crt", "want an absolute path"},
	{"$.management.webhook.token_file", "token", "want an absolute path"},
	{"$.hosts[0].contact.device", "ttyS1", "want an absolute path"},
	{"$.hosts[0].contact.line", "65536", "want 0 to 65535"},
	{"$.hosts[0].contact.toggle", "false", "connect a watchdog relay"},
	{"$.timing.lease_ms", "0", "0, want 100 to 600000"},
	{"$.timing.lease_ms", "99", "99, want 100 to 600000"},
	{"$.timing.lease_ms", "600001", "600001, want 100 to 600000"},
	{"$.timing.lease_ms", "1999", "at least four times election_ms (500)"},
	{"$.timing.leader_lease_ms", "-1", "-1, want 0 to 600000"},
	{"$.timing.leader_lease_ms", "600001", "want 0 to 600000"},
	{"$.timing.watchdog_timeout_ms", "600001", "want 1000 to 600000"},
	{"$.timing.watchdog_timeout_ms", "999", "want 1000 to 600000"},
	{"$.timing.watchdog_timeout_ms", "4500", "want whole seconds: the watchdog device of host"},
	{"$.timing.reset_time_ms", "-1", "want 0 to 600000"},
	{"$.timing.reset_time_ms", "600001", "want 0 to 600000"},
	{"$.timing.election_ms", "99", "want 100 to 60000"},
	{"$.timing.election_ms", "60001", "want 100 to 60000"},
	{"$.qemu.binary", `""`, "1 to 255 bytes"},
	{"$.qemu.binary", text(256), "1 to 255 bytes"},
	{"$.qemu.accel", "xen", `"xen", want kvm or tcg`},
	{"$.qemu.accel", `""`, "want kvm or tcg"},
	{"$.move.policy", "magic", "want one of"},
	{"$.move.margin_ms", "0", "want 1 to 10000"},
	{"$.move.margin_ms", "10001", "want 1 to 10000"},
	{"$.move.resume_latency_ms", "-1", "want 0 to 600000"},
	{"$.move.resume_latency_ms", "600001", "want 0 to 600000"},
	{"$.move.timeout_s", "0", "want 1 to 86400"},
	{"$.move.timeout_s", "86401", "want 1 to 86400"},
	{"$.automation.evacuate", "yes", "want one of [off advise act]"},
	{"$.automation.restore", "yes", "want one of [off advise act]"},
	{"$.automation.relieve", `""`, "want one of [off advise act]"},
	{"$.automation.spread", "on", "want one of [off advise act]"},
	{"$.automation.consolidate", "on", "want one of [off advise act]"},
	{"$.automation.restore_after_s", "0", "want 1 to 604800"},
	{"$.automation.sustained_load_s", "9", "want 10 to 86400"},
	{"$.automation.share_host", "perhaps", "never"},
	{"$.links.lan_a.capacity_mbit_per_s", "-1", "want 0 to 1000000"},
	{"$.links.lan_a.capacity_mbit_per_s", "1000001", "want 0 to 1000000"},
	{"$.links.lan_a.reserve_mbit_per_s", "-1", "want 0 to 1000000"},
	{"$.links.lan_a.reserve_mbit_per_s", "1000", "want less than capacity_mbit_per_s (1000)"},
	{"$.links.lan_b.capacity_mbit_per_s", "1000001", "want 0 to 1000000"},
	{"$.links.lan_b.reserve_mbit_per_s", "1000001", "want 0 to 1000000"},
	{"$.health.thresholds[0].rule", "mood", `"mood", want one of [memory_uncorrected`},
	{"$.health.thresholds[0].degraded", "-2", "want -1 to 1000000000"},
	{"$.health.thresholds[0].failing", "5", "want failing to be the worse value"},
	{"$.health.thresholds[0].failing", "1000000001", "want -1 to 1000000000"},
	{"$.health.accepted[0].host", `""`, "want the name of a host"},
	{"$.health.accepted[0].component", `""`, "want a component"},
	{"$.health.accepted[0].rule", "mood", `"mood", want one of [memory_uncorrected`},
	{"$.health.accepted[0].state", "ok", "want one of [unknown degraded failing]"},
	{"$.health.accepted[0].count", "-1", "want at least 0"},
	{"$.hosts[0].wake_mac", "01:00:5e:00:00:01", "is not a unicast MAC address"},
	{"$.hosts[0].health_fixture", "/tmp/x", "only for the test bed"},
	{"$.hosts[0].name", "Host_A", "want 1 to 32 of a-z"},
	{"$.hosts[0].name", "-a", "want 1 to 32 of a-z"},
	{"$.hosts[0].name", text(33), "want 1 to 32 of a-z"},
	{"$.hosts[0].role", "king", "want server or witness"},
	{"$.hosts[0].lan_a", "10.1.0", "is not an IP address"},
	{"$.hosts[0].lan_a", `"::"`, "is not the address of one host"},
	{"$.hosts[0].lan_a", "224.0.0.1", "is not the address of one host"},
	{"$.hosts[0].lan_b", "nowhere", "is not an IP address"},
	{"$.hosts[0].bus_address", "10.2.0.1", "address 10.2.0.1 is used by $.hosts[0].lan_b already"},
	{"$.management.router", `"fe80::1%a dev b"`, "want an IP address"},
	{"$.management.tls.cert_file", "management.crt", "absolute"},
	{"$.management.tls.key_file", `""`, "absolute"},
	{"$.management.web.enabled", "maybe", "true or false"},
	{"$.management.web.port", "65536", "0 to 65535"},
	{"$.management.metrics.enabled", "maybe", "true or false"},
	{"$.management.metrics.port", "65536", "0 to 65535"},
	{"$.management.snmp.enabled", "maybe", "true or false"},
	{"$.management.snmp.port", "-1", "0 to 65535"},
	{"$.management.snmp.contact", text(256), "at most 255"},
	{"$.management.snmp.users[0].name", text(33), "want 1 to 32"},
	{"$.management.snmp.users[0].authentication", "md5", "sha256"},
	{"$.management.snmp.users[0].authentication_file", `""`, "absolute"},
	{"$.management.snmp.users[0].privacy", "des", "aes128"},
	{"$.management.snmp.users[0].privacy_file", "secret", "absolute"},
	{"$.management.snmp.traps[0].address", "nms.example", "want the IP address of one machine"},
	{"$.management.snmp.traps[0].address", "224.0.0.1", "want the IP address of one machine"},
	{"$.management.snmp.traps[0].user", "eva", "is not in management.snmp.users"},
	{"$.hosts[0].management.address", "10.3.0.1", "address 10.3.0.1 is used by $.hosts[0].bus_address already"},
	{"$.hosts[0].lan_b", "10.1.0.1", "address 10.1.0.1 is used by $.hosts[0].lan_a already"},
	{"$.hosts[0].lan_b", `"::ffff:10.1.0.1"`, "address 10.1.0.1 is used by $.hosts[0].lan_a already"},
	{"$.hosts[0].hypervisor", "vmware", "want qemu or xen"},
	{"$.hosts[0].api_port", "0", "want 1 to 65535"},
	{"$.hosts[0].api_port", "65536", "want 1 to 65535"},
	{"$.hosts[0].api_port", "7001", "7001 is the port for Raft"},
	{"$.hosts[0].memory_for_guests_mib", "15", "want 16 to 16777216"},
	{"$.hosts[0].memory_for_guests_mib", "16777217", "want 16 to 16777216"},
	{"$.hosts[0].bus_bridge", `""`, "a server needs the name of its station bus bridge"},
	{"$.hosts[0].bus_bridge", text(16), "1 to 15 of letters"},
	{"$.hosts[0].bus_bridge", "a,b", "1 to 15 of letters"},
	{"$.hosts[0].bus_port", text(16), "not the name of a network interface"},
	{"$.hosts[0].bus_port", "br-bus", "a bus_bridge of another name"},
	{"$.hosts[0].watchdog.kind", "none", "could run a guest twice"},
	{"$.hosts[0].watchdog.path", "watchdog", "want an absolute path"},
	{"$.hosts[0].watchdog.path", "/" + text(107), "at most 107 bytes"},
	{"$.hosts[0].console.device", "ttyS0", "want an absolute path"},
	{"$.hosts[0].console.baud", "0", "0 is not a usual rate"},
	{"$.hosts[0].console.baud", "115201", "is not a usual rate"},
	{"$.hosts[0].console.role", "KING", "want one of [VIEWER"},
	{"$.management.iec61850.enabled", "1", "want true or false"},
	{"$.management.iec61850.name", "BAY1", "no digit at the end"},
	{"$.management.iec61850.client_ca_file", `""`, "or 'plain: true'"},
	{"$.management.iec61850.client_ca_file", "ca.crt", "want an absolute path"},
	{"$.management.iec61850.plain", "1", "want true or false"},
	{"$.management.iec61850.goose.enabled", "1", "want true or false"},
	{"$.management.iec61850.goose.address", "52:54:00:00:00:01", "is not a multicast address"},
	{"$.management.iec61850.goose.appid", "16384", "want 0 to 16383"},
	{"$.management.iec61850.goose.vlan", "4095", "want 0 to 4094"},
	{"$.vlans", "20", "want names with values"},
	{"$.numbers.hosts", "1", "want names with values"},
	{"$.numbers.guests", "1", "want names with values"},
	{"$.numbers.streams", "1", "want names with values"},
	{"$.ptp.client", "perhaps", "want true or false"},
	{"$.ptp.domain", "7", "7, want 0 (IEC/IEEE 61850-9-3) or 254"},
	{"$.users[0].name", "Alice B", "want 1 to 32 of a-z"},
	{"$.users[0].signature", strings.Repeat("A", 129), "at most 128"},
	{"$.users[0].role", "KING", "want one of [VIEWER"},
	{"$.users[0].password", "secret", "want a hash that `bumpless user add` has written"},
	{"$.users[0].password", "pbkdf2-sha256:1:AA:AA", "want a hash that `bumpless user add` has written"},
	{"$.hosts[0].fence.kind", "telepathy", "want one of [ipmi redfish exec]"},
	{"$.hosts[0].fence.address", `""`, "want an address or a name"},
	{"$.hosts[0].fence.address", "10.9.0.1:65536", "want an address or a name"},
	{"$.hosts[0].fence.user", text(65), "1 to 64 bytes"},
	{"$.hosts[0].fence.password_file", "secret", "want an absolute path"},
	{"$.hosts[0].fence.ca_file", "bmc.crt", "want an absolute path"},
	{"$.hosts[0].fence.insecure", "perhaps", "want true or false"},
	{"$.hosts[0].fence.program", "/bin/true", "only for kind exec"},
	{"$.hosts[0].fence.stay_off", "perhaps", "want true or false"},
	{"$.guests[0].name", "", "no value"},
	{"$.guests[0].name", "a b", "want 1 to 32 of a-z"},
	{"$.guests[0].memory_mib", "15", "want 16 to 16777216"},
	{"$.guests[0].memory_mib", "16777217", "want 16 to 16777216"},
	{"$.guests[0].memory_mib", "16385", "fits no server: the largest has 16384"},
	{"$.guests[0].vcpus", "0", "want 1 to 256"},
	{"$.guests[0].vcpus", "257", "want 1 to 256"},
	{"$.guests[0].machine", "pc,usb=on", "is not a machine type"},
	{"$.guests[0].machine", `""`, "is not a machine type"},
	{"$.guests[0].cpu", `"a b"`, "is not a CPU model"},
	{"$.guests[0].cpus", "mine", `"mine", want shared, dedicated or realtime`},
	{"$.guests[0].cpus", "realtime",
		"realtime, but server host-b reserves 0 CPUs for guests, and the guest has 2 vCPUs"},
	{"$.guests[0].topology.sockets", "257", "want 0 to 256"},
	{"$.guests[0].topology.dies", "-1", "want 0 to 256"},
	{"$.guests[0].topology.cores", "257", "want 0 to 256"},
	{"$.guests[0].topology.threads", "257", "want 0 to 256"},
	{"$.guests[0].preferred_cpus", "4", "want a list"},
	{"$.guests[0].source_macs", "any", "want a list"},
	{"$.guests[0].max_frames_per_s", "99", "want 100 to 10000000"},
	{"$.guests[0].oem_strings", "a", "want a list"},
	{"$.guests[0].realtime_priority", "100", "want 0 to 99"},
	{"$.guests[0].realtime_priority", "50", "needs cpus: realtime"},
	{"$.guests[0].uuid", "6c1b5f0e", "is not a UUID"},
	{"$.guests[0].smbios", "serial", "want names with values"},
	{"$.guests[0].clock", "Europe/Atlantis", "want utc, localtime, a time zone"},
	{"$.guests[0].clock", "utc+86400s", "below 24 hours"},
	{"$.guests[0].disable", "hpet", "want a list"},
	{"$.guests[0].device_addresses", "card", "want names with values"},
	{"$.guests[0].ports[0].link", "off", "want up or down"},
	{"$.guests[0].ports[0].pci_address", "0000:00:1f.0", "belongs to the chipset"},
	{"$.guests[0].ports[0].pci_address", "0000:01:01.0", "slot 00 of a bus"},
	{"$.guests[0].ports[0].pci_address", "0000:00:03.1", "want function 0"},
	{"$.guests[0].disks[0].pci_address", "0000:01:00.0", "PCI address"},
	{"$.guests[0].disks[0].serial", "a,b", "want at most 20 letters"},
	{"$.guests[0].disks[0].serial", text(21), "want at most 20 letters"},
	{"$.guests[0].disks[0].wwn", "5000c50015ea71ad", "a virtio disk has no WWN"},
	{"$.guests[0].huge_pages", "4K", `"4K", want 2M or 1G`},
	{"$.guests[0].kernel", "vmlinuz", "want an absolute path"},
	{"$.guests[0].initrd", "/" + text(255), "at most 255 bytes"},
	{"$.guests[0].cmdline", text(2049), "2049 bytes, the kernel accepts at most 2048"},
	{"$.guests[0].cmdline", `"a\0b"`, "has an unprintable character at byte 1"},
	{"$.guests[0].mac", "52:54:00:00:01", "is not a unicast MAC address"},
	{"$.guests[0].mac", "53:54:00:00:01:01", "is not a unicast MAC address"},
	{"$.guests[0].mac", "00:00:00:00:00:00", "is not a unicast MAC address"},
	{"$.guests[0].budget_ms", "30", "more than move.margin_ms (30)"},
	{"$.guests[0].budget_ms", "600001", "at most 600000"},
	{"$.guests[0].redundancy_group", "Bay 1", "want 1 to 32 of a-z"},
	{"$.guests[0].preferred_host", "witness", "is not a server of this site"},
	{"$.guests[0].preferred_host", "unknown", "is not a server of this site"},
	{"$.guests[0].autostart", "maybe", "want true or false"},
	{"$.guests[0].failover", "walk", "want auto, fenced or pinned"},
	{"$.guests[0].standby", "hot", "want auto, warm or off"},
	{"$.guests[0].disks[0].path", "main1.img", "want an absolute path"},
	{"$.guests[0].disks[0].path", "/" + text(255), "at most 255 bytes"},
	{"$.guests[0].disks[0].kind", "remote", `"remote", want shared, local, read-only or cd`},
	{"$.guests[0].disks[0].kind", `""`, "want shared, local, read-only or cd"},
	{"$.guests[0].disks[0].format", "vmdk", `"vmdk", want raw or qcow2`},
	{"$.guests[0].disks[0].format", `""`, "want raw or qcow2"},
	{"$.guests[0].disks[0].replicate", "twice", "want true or false"},
	{"$.guests[0].disks[0].image", "a/b", `"a/b": want 1 to 32 of a-z, 0-9 and -, with no - at the start or end`},
	{"$.guests[0].disks[0].bus", "ide", `"ide", want virtio, sata or scsi`},
	{"$.guests[0].disks[0].ceph_user", "libvirt", "the disk is not a Ceph image"},
	{"$.guests[0].firmware", "uefi", "boots without firmware"},
	{"$.guests[0].hypervisor", "vmware", "want qemu or xen"},
	{"$.guests[0].os", "dos", `"dos", want linux or windows`},
	{"$.guests[0].ports[0].network", "scada", `"scada" is not a network of server host-a`},
	{"$.guests[0].ports[0].mac", "52:54:00:00:01:01", "is used by $.guests[0].mac already"},
	{"$.guests[0].ports[0].vlan", "4095", "want 0 to 4094"},
	{"$.guests[0].ports[0].model", "rtl8139", "want virtio or e1000e"},
	{"$.guests[0].display", "vga", "want true or false"},
	{"$.guests[0].agent", "1", "want true or false"},
	{"$.guests[0].tpm", "2.0", "want true or false"},
	{"$.guests[0].ports[0].vhost", "2.0", "want true or false"},
	{"$.guests[0].watchdog", "nmi", `"nmi", want reset or poweroff`},
	{"$.hosts[0].networks", "br-proc", "want names with values"},
	{"$.hosts[0].devices", "eth0", "want names with values"},
	{"$.guests[0].devices", "card", "want a list"},
	{"$.guests[0].disks[0].size_mib", "0", "0, want 1 to 16777216"},
	{"$.guests[0].disks[0].size_mib", "16777217", "want 1 to 16777216"},
	{"$.backup.target", "sftp://north:secret@192.0.2.10/backups", "without a password"},
	{"$.backup.target", "backups", "want an absolute path"},
	{"$.backup.server_key", "MD5:00", "want the fingerprint"},
	{"$.backup.interval_hours", "8785", "8785, want 0 to 8784"},
	{"$.backup.window", "sun", `"sun", want a day and two times`},
	{"$.backup.verify_days", "3661", "3661, want 0 to 3660"},
	{"$.backup.keep", "1001", "1001, want 0 to 1000"},
	{"$.backup.rate_mbit_per_s", "0", "0, want 1 to 1000000"},
	{"$.access.idle_timeout_s", "86401", "86401, want 0 to 86400"},
	{"$.access.notice", "x", "want a list"},
	{"$.drill_approval_s", "86401", "86401, want 0 to 86400"},
	{"$.drills[0].kind", "power", `"power", want move or link`},
	{"$.drills[0].target", "host-a", `"host-a": want a guest`},
	{"$.drills[0].interval_days", "0", "0, want 1 to 3660"},
	{"$.drills[0].window", "sun", `"sun", want a day and two times`},
	{"$.guests[0].heartbeat_ms", "9", "want 10 to 60000"},
	{"$.guests[0].streams[0].goose", `""`, "want one of goose, sv and scd"},
	{"$.guests[0].streams[0].goose", text(130), "a reference has at most 129"},
	{"$.guests[0].streams[0].sv", "MU01", "give each stream an entry of its own"},
	{"$.guests[0].streams[0].scd", "/etc/station.scd", "give each an entry of its own"},
	{"$.guests[0].streams[0].scd", strings.Repeat("s", 256), "a path of 256 bytes"},
	{"$.guests[0].streams[0].conf_rev", "4294967296", "want 0 to 4294967295"},
	{"$.revision", "-1", "want the number that `bumpless config show` printed"},
	{"$.guests[0].streams[0].ied", "MAIN1", "only with scd"},
	{"$.guests[0].streams[0].address", "01:0c", "is not an Ethernet address"},
	{"$.guests[0].streams[0].max_time_ms", "-1", "want 0 to 3600000"},
	{"$.guests[0].streams[0].of_partner", "perhaps", "want true or false"},
	{"$.guests[0].restart_when_silent_ms", "999", "want 1000 to 3600000"},
	{"$.guests[0].boot_timeout_s", "3601", "want 0 to 3600"},
	{"$.guests[0].streams[0].members", "2", "want a list"},
	{"$.guests[0].streams[0].rate_per_s", "1", "want 2 to 65535"},
}

func TestOutOfRangeErrorHasPosition(t *testing.T) {
	if _, err := Parse("full.yaml", []byte(full)); err != nil {
		t.Fatal(err)
	}
	for _, c := range bounds {
		text, line, column := put(t, c.field, c.value)
		_, err := Parse("full.yaml", []byte(text))
		want := fmt.Sprintf("site file full.yaml:%d:%d: %s: ", line, column, c.field)
		if c.want == "no value" { // an empty value is reported directly after the colon
			want = fmt.Sprintf("site file full.yaml:%d:%d: %s: ", line, column-1, c.field)
		}
		if err == nil || !slices.ContainsFunc(strings.Split(err.Error(), "\n"), func(e string) bool {
			return strings.HasPrefix(e, want) && strings.Contains(e, c.want)
		}) {
			t.Errorf("%s: %.40s: Parse() = %v; want %s… %s", c.field, c.value, err, want, c.want)
		}
	}
}

func TestSourceMACsAreChecked(t *testing.T) {
	for value, want := range map[string]string{
		"[01:0c:cd:01:00:01]":                     "is not a unicast MAC address",
		"[52-54-00-00-01-02]":                     "is the address of guest main2",
		"[" + strings.Repeat("any,", 32) + "any]": "33 addresses, at most 32",
	} {
		text, _, _ := put(t, "$.guests[0].source_macs", value)
		if _, err := Parse("full.yaml", []byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("source_macs: %.30s: Parse() = %v; want %s", value, err, want)
		}
	}
}

func TestMemberPositionsStartAtOne(t *testing.T) {
	text, _, _ := put(t, "$.guests[0].streams[0].members", "[1, 0]")
	const want = "members[1]: 0, want 1 to 1500"
	if _, err := Parse("full.yaml", []byte(text)); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("Parse() = %v; want %s", err, want)
	}
}

// unbounded lists the list-valued fields that have their own tests instead of an entry in bounds.
var unbounded = []string{
	"$.hosts[0].guest_cpus", "$.guests[0].disks[0].ceph_monitors", "$.backup.public_keys", "$.backup.exclude",
	"$.management.iec61850.drain_clients",
	"$.management.ntp",
}

func TestNTPServersAreChecked(t *testing.T) {
	for value, want := range map[string]string{
		"[ntp.example]": `ntp[0]: "ntp.example", want an IP address`,
		"[10.0.0.1, 10.0.0.2, 10.0.0.3, 10.0.0.4, 10.0.0.5]": "5 servers, at most 4",
	} {
		text, _, _ := put(t, "$.management.ntp", value)
		if _, err := Parse("f", []byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("ntp: %s: Parse() = %v; want %s", value, err, want)
		}
	}
}

func TestBackupListsAreCheckedWithoutQuotingAKey(t *testing.T) {
	for field, want := range map[string]string{"public_keys": "want the public key", "exclude": "exclude[0]"} {
		text, _, _ := put(t, "$.backup."+field, "[AGE-SECRET-KEY-1X]")
		_, err := Parse("full.yaml", []byte(text))
		if err == nil || !strings.Contains(err.Error(), want) ||
			field == "public_keys" && strings.Contains(err.Error(), "SECRET") {
			t.Errorf("%s: Parse() = %v; want %q, and no key", field, err, want)
		}
	}
}

func TestEveryFieldHasABoundsCase(t *testing.T) {
	tested := map[string]bool{}
	for _, c := range bounds {
		tested[c.field] = true
	}
	for _, field := range leaves(reflect.TypeFor[Site](), "$") {
		if !tested[field] && !slices.Contains(unbounded, field) {
			t.Errorf("no case gives %s a wrong value", field)
		}
		indexOf(t, field)
	}
}

func leaves(s reflect.Type, path string) (all []string) {
	for i := range s.NumField() {
		f := s.Field(i)
		at := path + "." + f.Tag.Get("yaml")
		switch {
		case f.Type.Kind() == reflect.Struct:
			all = append(all, leaves(f.Type, at)...)
		case f.Type.Kind() == reflect.Slice && f.Type.Elem().Kind() == reflect.Struct:
			all = append(all, leaves(f.Type.Elem(), at+"[0]")...)
		default:
			all = append(all, at)
		}
	}
	return all
}

func TestWrongTypeErrorHasPosition(t *testing.T) {
	wrong := map[string][]string{
		"$.timing.lease_ms": {"3000.5", "1e3", `"3000"`, "0x1000", "010", "1_000",
			"3 s", "true", "[1]", "{a: 1}", "99999999999999999999", "~"},
		"$.site":                     {"5", "true", "1.5", "[a]", "{a: b}", "null", "!!str x", "&a x"},
		"$.guests[0].autostart":      {"1", `"yes"`, "[true]", "null"},
		"$.guests[0].failover":       {"1"},
		"$.hosts[0].guest_cpus":      {"5", "x", "{a: 1}", "null"},
		"$.hosts[0].watchdog":        {"x", "[a]"},
		"$.hosts[0].watchdog.kind":   {"7"},
		"$.guests[0].budget_ms":      {"300ms"},
		"$.guests[0].disks[0].path":  {"5", "[a]"},
		"$.guests[0].disks[0].kind":  {"true"},
		"$.guests[0].preferred_host": {"1"},
	}
	for field, values := range wrong {
		for _, value := range values {
			text, line, _ := put(t, field, value)
			if field == "$.hosts[0].watchdog" { // remove the watchdog's nested fields
				text = strings.Replace(strings.Replace(text, "      kind: device\n", "", 1),
					"      path: /dev/watchdog\n", "", 1)
			}
			_, err := Parse("full.yaml", []byte(text))
			var e *Error
			if !errors.As(err, &e) || e.Line != line || e.Column < 1 || !strings.HasPrefix(e.Field, "$") {
				t.Errorf("%s: %s: Parse() = %v; want an error in line %d", field, value, err, line)
			}
		}
	}
}

func TestListsAreChecked(t *testing.T) {
	for value, want := range map[string]string{
		"[2, x]":    "21: $.hosts[0].guest_cpus[1]: want a whole number",
		"[-1]":      "18: $.hosts[0].guest_cpus[0]: -1, want 0 to 1023",
		"[1024]":    "18: $.hosts[0].guest_cpus[0]: 1024, want 0 to 1023",
		"[2, 3, 2]": "24: $.hosts[0].guest_cpus[2]: CPU 2 is in the list already",

		"[" + strings.Repeat("1,", 1024) + "1]": "5: $.hosts[0].guest_cpus: a list of 1025 entries, at most 1024",
		"[[2]]":                                 "18: $.hosts[0].guest_cpus[0]: want a whole number",
	} {
		text, line, _ := put(t, "$.hosts[0].guest_cpus", value)
		want = fmt.Sprintf("f:%d:%s", line, want)
		if _, err := Parse("f", []byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("guest_cpus: %.30s: Parse() = %v; want %s", value, err, want)
		}
	}
	for _, c := range []struct{ list, item, want string }{
		{"hosts:", "  - {name: h%d, role: witness, lan_a: 10.9.0.%d}\n", "$.hosts: 19 hosts, want 1 to 15"},
		{"guests:", "  - {name: g%d, memory_mib: 16, kernel: /k, initrd: /i, mac: \"52:54:00:00:05:%02x\", budget_ms: " +
			"300}\n", "$.guests: 66 guests, at most 64"},
	} {
		var items strings.Builder
		for i := range map[string]int{"hosts:": 16, "guests:": 64}[c.list] {
			fmt.Fprintf(&items, c.item, i+1, i+1)
		}
		text := strings.Replace(full, c.list+"\n", c.list+"\n"+items.String(), 1)
		want := fmt.Sprintf("f:%d:1: %s", slices.Index(strings.Split(full, "\n"), c.list)+1, c.want)
		if _, err := Parse("f", []byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Parse() = %.300v; want %s", err, want)
		}
	}
}

func TestMissingFieldErrorHasPosition(t *testing.T) {
	for _, field := range []string{"$.version", "$.site", "$.hosts[0].name", "$.hosts[0].role", "$.hosts[0].lan_a",
		"$.hosts[0].memory_for_guests_mib",
		"$.hosts[0].bus_bridge", "$.hosts[0].watchdog.kind", "$.guests[0].name", "$.guests[0].memory_mib",
		"$.guests[0].kernel", "$.guests[0].initrd",
		"$.guests[0].budget_ms"} {
		lines := strings.Split(full, "\n")
		at := indexOf(t, field)
		keep := "" // keep the dash that starts a list item
		if strings.HasPrefix(lines[at], "  - ") {
			keep = "  -"
		}
		lines[at] = keep
		_, err := Parse("f", []byte(strings.Join(lines, "\n")))
		var e *Error
		if !errors.As(err, &e) || !strings.Contains(err.Error(), field+": ") || e.Line < 1 || e.Line > at+2 ||
			e.Column < 1 {
			t.Errorf("without %s: Parse() = %v; want an error with the field and its position", field, err)
		}
	}
}

func TestOmittedFieldsGetDefaults(t *testing.T) {
	s, err := Parse("f", []byte("version: 1\nsite: s\nhosts: [{name: h, role: witness, lan_a: 10.0.0.1}]"))
	if err != nil {
		t.Fatal(err)
	}
	want := Site{Version: 1, Site: "s", StateDir: "/var/lib/bumpless", RunDir: "/run/bumpless",
		PKIDir: "/etc/bumpless/pki",
		Timing: Timing{
			LeaseMs:           3000,
			LeaderLeaseMs:     1000,
			WatchdogTimeoutMs: 4000,
			ResetTimeMs:       2000,
			ElectionMs:        500,
		},
		Backup: Backup{VerifyDays: 7, Keep: 30, RateMbitPerS: 200},
		QEMU:   QEMU{Binary: "qemu-system-x86_64", Accel: "kvm"},
		Move: Move{
			Policy:   "bumpless",
			MarginMs: 30,
			TimeoutS: 600,
		},
		Links: Links{LanA: Link{ReserveMbitPerS: 10}, LanB: Link{ReserveMbitPerS: 10}},
		Automation: Automation{
			Evacuate:       "act",
			Restore:        "act",
			Relieve:        "advise",
			Spread:         "advise",
			Consolidate:    "advise",
			RestoreAfterS:  600,
			SustainedLoadS: 300,
			ShareHost:      ShareMaintenance,
		},
		Access: Access{IdleTimeoutS: 900},
		Hosts: []Host{{Name: "h", Role: Witness, LanA: "10.0.0.1", APIPort: 7002, Hypervisor: "qemu",
			Watchdog: Watchdog{Path: "/dev/watchdog"}, Console: Console{Baud: 115200, Role: "OPERATOR"}}}}
	if !reflect.DeepEqual(s, want) {
		t.Errorf("Parse() = %+v; want %+v", s, want)
	}
}

func TestExplicitZeroOverridesDefault(t *testing.T) {
	text := full
	for _, field := range []string{"leader_lease_ms: 1000", "reset_time_ms: 2000", "reserve_mbit_per_s: 10"} {
		name, _, _ := strings.Cut(field, ":")
		text = strings.Replace(text, field, name+": 0", 1)
	}
	s, err := Parse("f", []byte(text))
	if err != nil || s.Timing.LeaderLeaseMs != 0 || s.Timing.ResetTimeMs != 0 ||
		s.Links.LanA.ReserveMbitPerS != 0 {
		t.Errorf("Parse() = %+v, %+v, %v; want the explicit zeros kept", s.Timing, s.Links, err)
	}
}

func TestAllErrorsAreReported(t *testing.T) {
	text := strings.Replace(strings.Replace(full, "vcpus: 2", "vcpus: 0", 1), "accel: kvm", "accel: xen", 1)
	_, err := Parse("f", []byte(text))
	if err == nil || !strings.Contains(err.Error(), "vcpus") || !strings.Contains(err.Error(), "accel") {
		t.Errorf("Parse() = %v; want both problems", err)
	}
}

func TestMoveTimeoutFollowsMemory(t *testing.T) {
	for mib, want := range map[int]int{256: 600, 4096: 600, 6144: 900, 32768: 4800} {
		if got := (Move{TimeoutS: 600}).TimeoutSFor(mib); got != want {
			t.Errorf("TimeoutSFor(%d) = %d; want %d", mib, got, want)
		}
	}
}

func TestDerivedPetIntervalFitsEveryTiming(t *testing.T) {
	for timing, want := range map[Timing]int{
		Blank().Timing: 500,
		{LeaseMs: 400, ElectionMs: 100, WatchdogTimeoutMs: 1000}:         100,
		{LeaseMs: 60_000, ElectionMs: 15_000, WatchdogTimeoutMs: 1000}:   500,
		{LeaseMs: 60_000, ElectionMs: 15_000, WatchdogTimeoutMs: 60_000}: 2000,
	} {
		if got, err := timing.PetIntervalMs(), timing.Agent().Validate(); got != want || err != nil {
			t.Errorf("%+v: PetIntervalMs() = %d, %v; want %d", timing, got, err, want)
		}
	}
}
