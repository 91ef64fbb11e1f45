package relay

import (
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"bumpless/migrate/link"
	"bumpless/migrate/relay/trunk"
)

// Options configures a relay. Both relays of a pair use the same options, except for Peer and TLS.
type Options struct {
	// Peer is the other relay's host, or host:port if it does not listen on PeerPort. Its certificate must be valid
	// for PeerName, or for that host if PeerName is empty.
	Peer, PeerName string
	TLS            link.Files
	// CRL is the path of the CA's certificate revocation list. The file need not exist.
	CRL string
	// Listen is the address on which the relay accepts the peer's connections.
	Listen string
	// Intercept is the local port to which the nftables rule redirects migrations.
	Intercept int
	// Hosts lists the addresses or networks of the hypervisors at the peer's site. The default is the peer's address.
	Hosts []string
	// Serve lists the addresses or networks at this site to which the peer relay may forward migrations. The default is
	// this host's own addresses.
	Serve []string
	// Ports lists the TCP ports of migrations, as ranges such as "49152-49215".
	Ports []string
	// Forward lists explicit port forwardings, each as "LISTEN=TARGET". Both addresses include a port.
	Forward []string
	// Transparent is for a relay on a router. It intercepts with tproxy, and keeps the original source address on the
	// connections that it makes for the peer.
	Transparent bool

	// Connections is the number of data connections, from 1 to trunk.MaxConnections.
	Connections int
	// MemoryMiB is the memory limit for all migrations together.
	MemoryMiB int
	// RateMbitPerS limits the relay's send rate. 0 means no limit.
	RateMbitPerS int
	// ReserveMbitPerS is the part of RateMbitPerS that is reserved for this host's other traffic.
	ReserveMbitPerS int
	// MaxStop is the hard limit on a guest's downtime. 0 means no limit. The documentation of the type switchover lists
	// the cases in which the limit cannot be enforced.
	MaxStop time.Duration
	// Status is the path of the socket for `bumpless relay status`. If it is empty, there is no socket.
	Status string

	Log *slog.Logger
}

// Default values and limits of the options.
const (
	PeerPort        = 7071
	InterceptPort   = 7070
	DefaultStatus   = "/run/bumpless-relay.sock"
	minMemoryMiB    = 64
	maxMemoryMiB    = 1 << 20
	leastMaxStop    = 20 * time.Millisecond
	mostMaxStop     = time.Minute
	maxMbitPerS     = 1_000_000
	maxListedValues = 64
)

// DefaultPorts are the migration ports of libvirt (migration_port_min and _max in qemu.conf) and of Proxmox.
var DefaultPorts = []string{"49152-49215", "60000-60050"}

// Defaults returns the default options. The caller must still set Peer, TLS and Log.
func Defaults() Options {
	return Options{
		Listen:      ":" + strconv.Itoa(PeerPort),
		Intercept:   InterceptPort,
		Ports:       DefaultPorts,
		Connections: 8,
		MemoryMiB:   1024,
		Status:      DefaultStatus,
	}
}

// settings holds the validated options, and the state that all parts of a relay share.
type settings struct {
	Options
	peer     string // host:port
	peerName string
	tls      *tls.Config
	revoked  *link.Revocations
	ports    []portRange
	hosts    []netip.Prefix
	serve    []netip.Prefix
	forward  []forwarding
	memory   *trunk.Memory // memory limit for data in flight between the relays
	pages    *trunk.Memory // memory limit for queued pages and for cached contents of sent pages
	journal  journal
	rule     ruleCheck
}

type portRange struct{ first, last uint16 }

func (r portRange) has(port uint16) bool { return r.first <= port && port <= r.last }

func (r portRange) String() string {
	if r.first == r.last {
		return strconv.Itoa(int(r.first))
	}
	return fmt.Sprintf("%d-%d", r.first, r.last)
}

type forwarding struct{ listen, target string }

// trunk returns the configuration for the connections to the peer.
func (s *settings) trunk() *trunk.Config {
	return &trunk.Config{
		Peer:            s.peer,
		PeerName:        s.peerName,
		TLS:             s.tls,
		Revoked:         s.revoked.Has,
		Connections:     s.Connections,
		RateMbitPerS:    s.RateMbitPerS,
		ReserveMbitPerS: s.ReserveMbitPerS,
		Instance:        rand.Text(),
		Memory:          s.memory,
		Log:             s.Log,
	}
}

// check validates the options. Its error lists every problem with the name of its command-line flag.
func (o Options) check() (*settings, error) {
	s := &settings{Options: o}
	var errs []error
	wrong := func(flag, format string, args ...any) {
		errs = append(errs, fmt.Errorf("--%s: %s", flag, fmt.Sprintf(format, args...)))
	}
	between := func(flag string, value, low, high int) {
		if value < low || value > high {
			wrong(flag, "%d, want %d to %d", value, low, high)
		}
	}
	host := s.findPeer(wrong)
	between("connections", o.Connections, 1, trunk.MaxConnections)
	between("memory-mib", o.MemoryMiB, minMemoryMiB, maxMemoryMiB)
	between("rate-mbit", o.RateMbitPerS, 0, maxMbitPerS)
	between("reserve-mbit", o.ReserveMbitPerS, 0, max(0, o.RateMbitPerS-1))
	between("intercept", o.Intercept, 1, 65535)
	if o.MaxStop != 0 && (o.MaxStop < leastMaxStop || o.MaxStop > mostMaxStop) {
		wrong("max-stop", "%v, want %v to %v", o.MaxStop, leastMaxStop, mostMaxStop)
	}
	var err error
	if s.ports, err = parsePorts(o.Ports); err != nil {
		wrong("ports", "%v", err)
	}
	if s.serve, err = parsePrefixes(o.Serve); err != nil {
		wrong("serve", "%v", err)
	}
	if s.hosts, err = parsePrefixes(o.Hosts); err != nil {
		wrong("hosts", "%v", err)
	}
	if len(o.Hosts) == 0 && host != "" {
		s.hosts = resolvePeer(host)
	}
	if s.forward, err = parseForwards(o.Forward); err != nil {
		wrong("forward", "%v", err)
	}
	half := int64(o.MemoryMiB) << 20 / 2
	s.memory, s.pages = trunk.NewMemory(half), trunk.NewMemory(half)
	return s, errors.Join(errs...)
}

func (s *settings) findPeer(wrong func(flag, format string, args ...any)) string {
	host, port, err := net.SplitHostPort(s.Peer)
	if err != nil {
		host, port = strings.Trim(s.Peer, "[]"), strconv.Itoa(PeerPort)
	}
	if n, err := strconv.Atoi(port); host == "" || err != nil || n < 1 || n > 65535 {
		wrong("peer", "%.80q is not valid; pass the host or host:port of the relay at the other site", s.Peer)
	}
	s.peer, s.peerName = net.JoinHostPort(host, port), s.PeerName
	if s.peerName == "" {
		s.peerName = host
	}
	return host
}

// resolvePeer returns the host's addresses, or nil if its name cannot be resolved.
func resolvePeer(host string) (list []netip.Prefix) {
	ips, err := net.LookupIP(host)
	if err != nil {
		return nil
	}
	for _, ip := range ips {
		if a, ok := netip.AddrFromSlice(ip); ok {
			a = a.Unmap()
			list = append(list, netip.PrefixFrom(a, a.BitLen()))
		}
	}
	return list
}

func parsePorts(words []string) (list []portRange, err error) {
	if len(words) == 0 || len(words) > maxListedValues {
		return nil, fmt.Errorf("%d ranges, want 1 to %d", len(words), maxListedValues)
	}
	for _, w := range words {
		first, last, both := strings.Cut(w, "-")
		if !both {
			last = first
		}
		a, err1 := strconv.ParseUint(first, 10, 16)
		b, err2 := strconv.ParseUint(last, 10, 16)
		if err1 != nil || err2 != nil || a == 0 || a > b {
			return nil, fmt.Errorf("%.80q is not a port or a port range such as 49152-49215", w)
		}
		list = append(list, portRange{uint16(a), uint16(b)})
	}
	return list, nil
}

func parsePrefixes(words []string) (list []netip.Prefix, err error) {
	if len(words) > maxListedValues {
		return nil, fmt.Errorf("%d values, at most %d", len(words), maxListedValues)
	}
	for _, w := range words {
		p, err := netip.ParsePrefix(w)
		if a, alone := netip.ParseAddr(w); alone == nil {
			p, err = netip.PrefixFrom(a.Unmap(), a.Unmap().BitLen()), nil
		}
		if err != nil {
			return nil, fmt.Errorf("%.80q is not an address or a network such as 10.1.2.3 or 10.1.2.0/24", w)
		}
		list = append(list, p.Masked())
	}
	return list, nil
}

func parseForwards(words []string) (list []forwarding, err error) {
	if len(words) > maxListedValues {
		return nil, fmt.Errorf("%d values, at most %d", len(words), maxListedValues)
	}
	for _, w := range words {
		listen, to, _ := strings.Cut(w, "=")
		_, _, err1 := net.SplitHostPort(listen)
		_, err2 := netip.ParseAddrPort(to)
		if err1 != nil || err2 != nil {
			return nil, fmt.Errorf("%.80q is not of the form LISTEN=TARGET, such as 127.0.0.1:4444=10.1.2.3:4444", w)
		}
		list = append(list, forwarding{listen, to})
	}
	return list, nil
}
