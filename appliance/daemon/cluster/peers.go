package cluster

import (
	"context"
	"crypto/tls"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"bumpless/appliance/api/rpc"
	"bumpless/appliance/config"
	"bumpless/appliance/host/clock"
)

// peers are the clients of the other hosts' daemons.
type peers struct {
	tls      *tls.Config
	election time.Duration
	site     map[string]config.Host // the other hosts of the site file
	file     map[string]*rpc.Client // as that names them

	mu    sync.Mutex
	added map[string]added // that the log knows more of
}

type added struct {
	client *rpc.Client
	at     []string // the log's addresses when the client was made
}

func newPeers(site config.Site, self string, trust *tls.Config) *peers {
	p := &peers{tls: trust, election: config.Ms(site.Timing.ElectionMs), site: others(site, self), file: map[string]*rpc.Client{}, added: map[string]added{}}
	for name, h := range p.site {
		p.file[name] = rpc.NewClient(name, h.ControlAddresses(), h.APIPort, trust).WithElection(p.election)
	}
	return p
}

func others(site config.Site, self string) map[string]config.Host {
	list := map[string]config.Host{}
	for _, h := range site.Hosts {
		if h.Name != self {
			list[h.Name] = h
		}
	}
	return list
}

// Peer is the client of a host that the site file or the log names. Any other one is called
// in vain.
func (m *Member) Peer(host string) *rpc.Client {
	if at := m.Loop.State().Hosts[host].APIAddresses; len(at) > 0 {
		return m.peers.ofLog(host, at)
	}
	if c, ok := m.peers.file[host]; ok {
		return c
	}
	return rpc.NewAbsentClient(host)
}

// ofLog is a client for all addresses that the site file and the log have: either may be
// older than the other.
func (p *peers) ofLog(host string, at []string) *rpc.Client {
	p.mu.Lock()
	defer p.mu.Unlock()
	if known, ok := p.added[host]; ok && slices.Equal(known.at, at) {
		return known.client
	}
	addresses, port := splitPorts(at)
	if h, ok := p.site[host]; ok && h.APIPort == port {
		addresses = slices.Concat(h.ControlAddresses(), slices.DeleteFunc(addresses, func(a string) bool { return slices.Contains(h.ControlAddresses(), a) }))
	}
	c := rpc.NewClient(host, addresses, port, p.tls).WithElection(p.election)
	p.added[host] = added{c, slices.Clone(at)}
	return c
}

// splitPorts is the reverse of lan.WithPort.
func splitPorts(list []string) (addresses []string, port int) {
	for _, a := range list {
		ip, text, err := net.SplitHostPort(a)
		if err != nil {
			continue // core takes any text
		}
		if n, err := strconv.Atoi(text); err == nil {
			addresses, port = append(addresses, ip), n
		}
	}
	return addresses, port
}

// Others names every other host of the site file and of the log.
func (m *Member) Others() (list []string) {
	for name := range m.peers.file {
		list = append(list, name)
	}
	for name, h := range m.Loop.State().Hosts {
		if _, listed := m.peers.file[name]; !listed && name != m.Self && len(h.APIAddresses) > 0 {
			list = append(list, name)
		}
	}
	slices.Sort(list)
	return list
}

// WatchNeighbours watches each host as soon as it is known.
func (m *Member) WatchNeighbours(ctx context.Context) {
	var all sync.WaitGroup
	defer all.Wait()
	begun := map[string]bool{}
	for {
		for _, host := range m.Others() {
			if !begun[host] {
				begun[host] = true
				all.Go(func() { m.watchNeighbour(ctx, host) })
			}
		}
		if !clock.Pause(ctx, m.Timing.Lease) {
			return
		}
	}
}
