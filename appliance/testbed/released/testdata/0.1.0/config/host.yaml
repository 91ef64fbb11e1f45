# What this host needs to reach the cluster. Change all other settings with `bumpless config edit`.
version: 1
site: north-substation
state_dir: /var/lib/bumpless
run_dir: /run/bumpless
pki_dir: /etc/bumpless/pki
peers:
  - name: host-a
    addresses:
      - 10.1.0.1
      - 10.2.0.1
    api_port: 7002
  - name: host-b
    addresses:
      - 10.1.0.2
      - 10.2.0.2
    api_port: 7002
  - name: witness
    addresses:
      - 10.1.0.3
      - 10.2.0.3
    api_port: 7002
    witness: true
