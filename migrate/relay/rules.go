package relay

import (
	"bytes"
	"fmt"
	"net/netip"
	"os/exec"
	"strconv"
	"strings"
)

// rulesTable is the name prefix of a relay's nftables table. The suffix is Options.Intercept, which is unique among the
// relays of a host.
const rulesTable = "bumpless_relay_"

// Rules returns the input for `nft -f` that redirects migrations into the relay if they go from this host to the peer's
// site. For a relay on a router, the rules redirect the migrations that the router forwards, and the required routes
// are listed as comments.
func (o Options) Rules() (string, error) {
	s, err := o.check()
	if err != nil {
		return "", err
	}
	return s.rules()
}

func (s *settings) rules() (string, error) {
	if len(s.hosts) == 0 {
		return "", fmt.Errorf("cannot resolve the address of %s; pass --hosts ADDRESS", s.Peer)
	}
	var b strings.Builder
	// Declaring the table first creates it, so that the delete succeeds whether or not the table existed.
	fmt.Fprintf(&b, "table inet %[1]s%[2]d\ndelete table inet %[1]s%[2]d\ntable inet %[1]s%[2]d {\n",
		rulesTable, s.Intercept)
	if s.Transparent {
		b.WriteString("    chain forwarded {\n        type filter hook prerouting priority mangle;\n")
		b.WriteString("        meta l4proto tcp socket transparent 1 meta mark set " + strconv.Itoa(s.Intercept) +
			" accept\n")
		s.matches(&b, fmt.Sprintf("tproxy %%s to :%[1]d meta mark set %[1]d accept", s.Intercept))
	} else {
		b.WriteString("    chain leaving {\n        type nat hook output priority -100;\n")
		s.matches(&b, fmt.Sprintf("redirect to :%d", s.Intercept))
	}
	b.WriteString("    }\n}\n")
	if s.Transparent {
		b.WriteString("# also run these commands once, to route the marked packets to the relay:\n")
		for _, words := range s.routes() {
			fmt.Fprintf(&b, "# ip %s\n", words)
		}
	}
	return b.String(), nil
}

// routes returns the ip(8) arguments that deliver marked packets locally, whatever their destination address.
func (s *settings) routes() (list []string) {
	for _, f := range families {
		if len(s.hostsIn(f)) > 0 {
			list = append(list, f.routes(s.Intercept)...)
		}
	}
	return list
}

// family is an IP address family, with its names in nftables and ip(8).
type family struct {
	name, option, all string
	has               func(netip.Addr) bool
}

// routes returns the ip(8) arguments that deliver packets with the given firewall mark locally. The routing table has
// the same number as the mark.
func (f family) routes(mark int) []string {
	return []string{fmt.Sprintf("%s rule add fwmark %[2]d lookup %[2]d", f.option, mark),
		fmt.Sprintf("%s route add local %s dev lo table %d", f.option, f.all, mark)}
}

var families = []family{{"ip", "-4", "0.0.0.0/0", netip.Addr.Is4}, {"ip6", "-6", "::/0", netip.Addr.Is6}}

// hostsIn returns the addresses of the peer site's hypervisors that belong to the address family.
func (s *settings) hostsIn(f family) (hosts []string) {
	for _, h := range s.hosts {
		if f.has(h.Addr()) {
			hosts = append(hosts, strings.TrimSuffix(strings.TrimSuffix(h.String(), "/32"), "/128"))
		}
	}
	return hosts
}

func (s *settings) portList() string {
	var ports []string
	for _, p := range s.ports {
		ports = append(ports, p.String())
	}
	return strings.Join(ports, ", ")
}

func (s *settings) matches(b *strings.Builder, verdict string) {
	for _, f := range families {
		if hosts := s.hostsIn(f); len(hosts) > 0 {
			verdict := strings.Replace(verdict, "%s", f.name, 1)
			fmt.Fprintf(b, "        %s daddr { %s } tcp dport { %s } %s\n",
				f.name, strings.Join(hosts, ", "), s.portList(), verdict)
		}
	}
}

func command(input, name string, args ...string) error {
	_, err := output(input, name, args...)
	return err
}

func output(input, name string, args ...string) (string, error) {
	cmd := exec.Command(name, args...)
	cmd.Stdin = strings.NewReader(input)
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s %s: %w: %s (run as root, and check that %s is installed)",
			name, strings.Join(args, " "), err, bytes.TrimSpace(out), name)
	}
	return string(out), nil
}
