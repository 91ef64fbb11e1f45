package cluster

import (
	"context"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"bumpless/appliance/api/rpc"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/service"
)

// peers caches the clients of the other hosts' daemons, which remember the state of each path.
type peers struct {
	mu      sync.Mutex
	clients map[string]peer // by host
}

// peer is a client and the settings that it was made with.
type peer struct {
	client    *rpc.Client
	addresses []string
	port      int
	election  time.Duration
}

// Peer returns the client of another host. It uses the addresses in the configuration and those in the cluster
// state, because either may be newer. All calls to an unknown host fail.
func (m *Member) Peer(host string) *rpc.Client {
	site := m.Config.Current()
	addresses, port := splitPorts(m.Loop.State().Hosts[host].APIAddresses)
	if h, ok := site.Host(host); ok && host != m.Self && (len(addresses) == 0 || h.APIPort == port) {
		configured := h.ControlAddresses()
		addresses = slices.Concat(configured,
			slices.DeleteFunc(addresses, func(a string) bool { return slices.Contains(configured, a) }))
		port = h.APIPort
	}
	if len(addresses) == 0 {
		return rpc.NewAbsentClient(host)
	}
	election := config.Ms(site.Timing.ElectionMs)
	m.peers.mu.Lock()
	defer m.peers.mu.Unlock()
	p, ok := m.peers.clients[host]
	if !ok || !slices.Equal(p.addresses, addresses) || p.port != port || p.election != election {
		p = peer{rpc.NewClient(host, addresses, port, m.TLS).WithHedge(election / 4), addresses, port, election}
		if m.peers.clients == nil {
			m.peers.clients = map[string]peer{}
		}
		m.peers.clients[host] = p
	}
	return p.client
}

// splitPorts is the reverse of lan.WithPort.
func splitPorts(list []string) (addresses []string, port int) {
	for _, a := range list {
		ip, text, err := net.SplitHostPort(a)
		if err != nil {
			continue // the cluster state does not validate addresses
		}
		if n, err := strconv.Atoi(text); err == nil {
			addresses, port = append(addresses, ip), n
		}
	}
	return addresses, port
}

// Others returns the sorted names of all other hosts in the configuration or the cluster state.
func (m *Member) Others() (list []string) {
	for _, h := range m.Config.Current().Hosts {
		list = append(list, h.Name)
	}
	for name, h := range m.Loop.State().Hosts {
		if len(h.APIAddresses) > 0 {
			list = append(list, name)
		}
	}
	slices.Sort(list)
	return slices.DeleteFunc(slices.Compact(list), func(name string) bool { return name == m.Self })
}

// WatchNeighbours pings each other host for as long as it is part of the site, until ctx ends.
func (m *Member) WatchNeighbours(ctx context.Context) error {
	service.ForEach(ctx, time.Second, m.Others, m.watchNeighbour)
	return nil
}
