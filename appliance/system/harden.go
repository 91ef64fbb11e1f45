package system

import (
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"strings"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
)

// sysctls are the kernel settings of an appliance, by their path below /proc/sys. Most are recommendations of the
// Kernel Self Protection Project. An oops does not panic the kernel, because that would stop healthy protections.
var sysctls = [][2]string{
	// A process that has escaped from a guest learns no kernel address, and cannot use the interfaces with the most
	// exploits.
	{"kernel/kptr_restrict", "2"},
	{"kernel/dmesg_restrict", "1"},
	{"kernel/perf_event_paranoid", "3"},
	{"kernel/unprivileged_bpf_disabled", "1"},
	{"kernel/io_uring_disabled", "2"},
	{"kernel/yama/ptrace_scope", "2"},
	{"kernel/kexec_load_disabled", "1"},
	{"user/max_user_namespaces", "0"},
	{"vm/unprivileged_userfaultfd", "0"},
	{"dev/tty/ldisc_autoload", "0"},
	{"fs/suid_dumpable", "0"},
	{"fs/protected_symlinks", "1"},
	{"fs/protected_hardlinks", "1"},
	{"fs/protected_fifos", "2"},
	{"fs/protected_regular", "2"},
	// A break on the serial line must not reset the host.
	{"kernel/sysrq", "0"},
	// The host routes nothing, and takes no route from the network.
	{"net/ipv4/ip_forward", "0"},
	{"net/ipv4/tcp_syncookies", "1"},
	{"net/ipv4/icmp_echo_ignore_broadcasts", "1"},
	{"net/ipv4/conf/*/accept_redirects", "0"},
	{"net/ipv4/conf/*/send_redirects", "0"},
	{"net/ipv4/conf/*/accept_source_route", "0"},
	{"net/ipv6/conf/*/accept_redirects", "0"},
	{"net/ipv6/conf/*/accept_ra", "0"},
	// The station bus must not learn the host's LAN addresses.
	{"net/ipv4/conf/*/arp_ignore", "1"},
	{"net/ipv4/conf/*/arp_announce", "2"},
}

// setSysctls writes sysctls below dir. It continues after an error.
func setSysctls(dir string) (err error) {
	for _, s := range sysctls {
		paths, _ := filepath.Glob(filepath.Join(dir, s[0])) // Glob fails only on a bad pattern
		if len(paths) == 0 {
			err = errors.Join(err, fmt.Errorf("%s: %w", s[0], fs.ErrNotExist))
		}
		for _, path := range paths {
			// Some settings can be written only once, and this process may have restarted.
			if old, _ := os.ReadFile(path); strings.TrimSpace(string(old)) != s[1] {
				err = errors.Join(err, os.WriteFile(path, []byte(s[1]), 0o644))
			}
		}
	}
	return err
}

// firewallRules returns the nftables rules for what may reach the host itself. They do not affect the guests' frames,
// which are bridged. host is the zero value while the machine has no configuration.
//
// The rules keep no state, because a stranger could fill a connection table and so block the leases. Instead, they
// admit every TCP segment that opens no connection, and every datagram to the ephemeral ports, where only clients
// listen.
func firewallRules(site config.Site, host config.Host) string {
	var b strings.Builder
	accept := func(format string, args ...any) { fmt.Fprintf(&b, "\t\t"+format+" accept\n", args...) }
	const answer, ephemeral = "tcp flags & (syn|ack) != syn", "udp dport 32768-60999"
	lans := fmt.Sprintf("iifname { %q, %q }", lanAName, lanBName)

	accept(`iifname "lo"`)
	accept("icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert }")

	if host.Name == "" {
		accept(lans)   // the ports are not known, and the daemon must be able to fetch the configuration
		accept(answer) // `site join` calls a server before the ports have their names
	} else {
		accept("%s meta l4proto { icmp, icmpv6 }", lans) // keywords, because the image has no /etc/protocols
		accept("%s %s", lans, answer)
		accept("%s %s", lans, ephemeral)
		// Any address may reach the Raft port, because this host may have missed the addition of the leader.
		accept("%s meta l4proto { tcp, udp } th dport { %d, %d }", lans, config.RaftPort, host.APIPort)
	}
	for _, h := range site.Hosts {
		for _, a := range h.Addresses() { // moves use ephemeral ports
			accept("%s %s", lans, matchAddress("saddr", a))
		}
		if host.BusAddress != "" && h.BusAddress != "" {
			accept("%s %s", matchAddress("saddr", h.BusAddress), matchAddress("daddr", host.BusAddress))
		}
	}
	management := fmt.Sprintf("iifname %q", managementName)
	accept("%s meta l4proto { icmp, icmpv6 }", management)
	accept("%s %s", management, answer)
	accept("%s %s", management, ephemeral)
	if a := host.Management.Address; a != "" {
		accept("%s %s tcp dport %d", management, matchAddress("daddr", a), host.APIPort)
		for _, p := range site.ManagementPorts() {
			accept("iifname { %q, %q, %q } %s meta l4proto %s th dport %d", managementName, lanAName, lanBName,
				matchAddress("daddr", a), p.Protocol, p.Number)
		}
	}
	if host.Role == config.Server {
		accept("iifname { %q, %q, %q } tcp dport %d", managementName, lanAName, lanBName, config.EnrolPort)
	}
	if host.BusAddress != "" {
		accept("%s %s", matchAddress("daddr", host.BusAddress), answer)
		accept("%s %s", matchAddress("daddr", host.BusAddress), ephemeral)
	}
	// nft applies the whole text in one transaction. The first line lets the second succeed at the first call.
	return "table inet bumpless-host\ndelete table inet bumpless-host\ntable inet bumpless-host {\n\tchain input {\n" +
		"\t\ttype filter hook input priority filter; policy drop;\n" + b.String() + "\t}\n}\n"
}

// matchAddress returns the nftables expression that compares a packet's field saddr or daddr with a valid address.
func matchAddress(field, address string) string {
	a, _ := netip.ParseAddr(address) // the configuration has been validated
	if a = a.Unmap().WithZone(""); a.Is6() {
		return fmt.Sprintf("ip6 %s %s", field, a)
	}
	return fmt.Sprintf("ip %s %s", field, a)
}

// setFirewall replaces the firewall's rules. If nft rejects them, it removes the old rules too, because rules for
// another configuration could cost the host its lease.
func setFirewall(rules string) error {
	err := command(rules, "nft", "-f", "-")
	if err != nil {
		_ = command("", "nft", "delete", "table", "inet", "bumpless-host") // the table may not exist
	}
	return err
}

// applyFirewall sets the firewall for a configuration. A failure raises an alarm.
func (m *machine) applyFirewall(site config.Site, host config.Host) {
	m.report(api.AlarmNoFirewall, "this host has no firewall", setFirewall(firewallRules(site, host)))
}
