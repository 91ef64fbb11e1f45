# A substation with two servers and a witness. Pass it to `bumpless config apply`.
version: 1
site: north-substation

timing:
  lease_ms: 3000              # how long a host may run guests per lease; at least 4 x election_ms
  leader_lease_ms: 1000
  watchdog_timeout_ms: 4000
  reset_time_ms: 2000         # from the watchdog's expiry until the CPUs stop; measure it
  election_ms: 500            # a new leader is elected after this long without a heartbeat

qemu:
  accel: kvm

move:
  policy: bumpless
  margin_ms: 30               # reserved in every budget to resume the guest after a rollback

links:                        # moves leave the reserve free, or the measured traffic if that is more
  lan_a: {capacity_mbit_per_s: 1000, reserve_mbit_per_s: 100}
  lan_b: {capacity_mbit_per_s: 1000, reserve_mbit_per_s: 100}

hosts:
  - name: host-a
    role: server
    lan_a: 10.1.0.1
    lan_b: 10.2.0.1
    memory_for_guests_mib: 16384
    guest_cpus: [2, 3, 4, 5, 6, 7]
    bus_bridge: br-bus
    watchdog: {kind: device, path: /dev/watchdog}
    console: {device: /dev/ttyS0, baud: 115200, role: OPERATOR}
  - name: host-b
    role: server
    lan_a: 10.1.0.2
    lan_b: 10.2.0.2
    memory_for_guests_mib: 16384
    guest_cpus: [2, 3, 4, 5, 6, 7]
    bus_bridge: br-bus
    watchdog: {kind: device, path: /dev/watchdog}
    console: {device: /dev/ttyS0, baud: 115200, role: OPERATOR}
  - name: witness
    role: witness
    lan_a: 10.1.0.3
    lan_b: 10.2.0.3

guests:
  - name: main1
    memory_mib: 2048
    vcpus: 2
    kernel: /srv/guests/main1/vmlinuz
    initrd: /srv/guests/main1/initrd
    cmdline: console=ttyS0
    mac: 52:54:00:00:01:01
    budget_ms: 300
    redundancy_group: bay-1
    preferred_host: host-a
    # The streams that main1 publishes, so that main2 is moved only while main1 is able to trip:
    # streams: [{scd: station.scd, ied: MAIN1}]
  - name: main2
    memory_mib: 2048
    vcpus: 2
    kernel: /srv/guests/main2/vmlinuz
    initrd: /srv/guests/main2/initrd
    cmdline: console=ttyS0
    mac: 52:54:00:00:01:02
    budget_ms: 300
    redundancy_group: bay-1
    preferred_host: host-b

automation:                   # off, advise (`bumpless balance --dry-run` shows it) or act
  evacuate: act               # move guests off a host whose hardware is failing
  restore: act                # move them back when the host has been healthy for restore_after_s
  restore_after_s: 600
  share_host: maintenance     # never: main1 may not join main2 while its own server is drained or failing
