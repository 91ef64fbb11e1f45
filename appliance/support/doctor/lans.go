package doctor

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/api/rpc"
	"bumpless/appliance/config"
)

// path holds the test results for the route to another host over one LAN.
type path struct {
	host, lan string
	from, to  string // addresses

	// sizes lists the sizes of the echo requests in bytes, ascending up to the interface's MTU. answered counts the
	// replies for each size.
	sizes, answered []int
	unsent          error // set if the echo requests could not be sent
	api, raft       error // errors from the other daemon's two ports; nil if the port answered
}

const (
	maxPacket   = 1<<16 - 1 // maximum size of an IP packet, in bytes
	echoRounds  = 8
	portTimeout = 3 * time.Second
)

func (m *machine) checkLANs(ctx context.Context) []Finding {
	list, err := nics()
	if err != nil {
		return []Finding{notChecked("the LANs", err, "run it as root")}
	}
	var paths []*path
	var wait sync.WaitGroup
	for _, h := range m.site.Hosts {
		for i, to := range h.Addresses() {
			if h.Name == m.self.Name || i >= len(m.self.Addresses()) {
				continue
			}
			p := &path{host: h.Name, lan: lanNames[i], from: m.self.Addresses()[i], to: to}
			n, ok := nicWith(list, p.from)
			if !ok {
				continue // checkAddresses reports the missing address
			}
			paths = append(paths, p)
			wait.Add(2)
			go func() { defer wait.Done(); p.sizes = echoSizes(n.mtu); p.sendEchoes(ctx) }()
			go func() { defer wait.Done(); m.tryPorts(ctx, h, p) }()
		}
	}
	wait.Wait()
	return evaluateLANs(paths)
}

// echoSizes returns the packet sizes to test, ending with the interface's MTU. The smaller sizes are typical MTUs of
// tunnels and VLANs, so that a finding can name the largest size that passes.
func echoSizes(mtu int) (sizes []int) {
	mtu = min(mtu, maxPacket) // the loopback interface has a larger MTU
	for _, size := range []int{64, 576, 1280, 1400, 1450, 1492, 1496, 1500, 4000} {
		if size < mtu {
			sizes = append(sizes, size)
		}
	}
	return append(sizes, mtu)
}

func (p *path) sendEchoes(ctx context.Context) {
	p.answered, p.unsent = echo(ctx, p.from, p.to, p.sizes, echoRounds)
	if p.unsent != nil {
		p.answered = make([]int, len(p.sizes))
	}
}

// tryPorts connects to the other daemon's API and Raft ports over this LAN only.
func (m *machine) tryPorts(ctx context.Context, h config.Host, p *path) {
	ctx, cancel := context.WithTimeout(ctx, portTimeout)
	defer cancel()
	tls, err := m.tls()
	if err != nil {
		p.api = err
		return
	}
	_, p.api = api.GetStatus.Call(ctx, rpc.NewClient(h.Name, []string{p.to}, h.APIPort, tls), api.Nothing{})
	var d net.Dialer
	c, err := d.DialContext(ctx, "tcp", net.JoinHostPort(p.to, strconv.Itoa(config.RaftPort)))
	if p.raft = err; err == nil {
		c.Close()
	}
}

// largest returns the size of the largest packet that got a reply, in bytes, or 0 if none did.
func (p *path) largest() int {
	for i := len(p.sizes) - 1; i >= 0; i-- {
		if p.answered[i] > 0 {
			return p.sizes[i]
		}
	}
	return 0
}

func (p *path) mtu() int { return p.sizes[len(p.sizes)-1] }

// dead reports whether neither the echo requests nor the API request got a response.
func (p *path) dead() bool { return p.largest() == 0 && p.api != nil }

// passesMTU reports whether packets as large as the MTU got a reply.
func (p *path) passesMTU() bool { return p.largest() == p.mtu() }

func evaluateLANs(paths []*path) (found []Finding) {
	byHost := map[string][]*path{}
	var hosts []string
	for _, p := range paths {
		if byHost[p.host] == nil {
			hosts = append(hosts, p.host)
		}
		byHost[p.host] = append(byHost[p.host], p)
	}
	unreached := 0
	for _, host := range hosts {
		list := byHost[host]
		if !slices.ContainsFunc(list, func(p *path) bool { return !p.dead() }) {
			unreached++
			found = append(found, Finding{
				Severity: Warning,
				Summary:  fmt.Sprintf("host %s does not answer over any LAN", host),
				Impact:   "the site may not survive the failure of another host",
				Remedy:   "check that it is switched on, then its addresses and cables",
			})
			continue
		}
		for _, p := range list {
			found = append(found, p.evaluate(list)...)
		}
	}
	if unreached > 0 && unreached == len(hosts) {
		for i := range found {
			found[i].Severity, found[i].Impact = Critical, "a host that reaches no other host "+
				"runs no guest"
		}
	}
	return found
}

// evaluate returns the findings for p. siblings lists every path to the same host, of which at least one works.
func (p *path) evaluate(siblings []*path) []Finding {
	at := fmt.Sprintf("host %s over %s (%s)", p.host, p.lan, p.to)
	answers := slices.ContainsFunc(siblings, func(p *path) bool { return p.api == nil })
	switch {
	case p.dead():
		return []Finding{{
			Severity: Warning,
			Summary:  "no answer from " + at,
			Impact:   "the loss of the other LAN separates the hosts",
			Remedy:   "check the cable, the switch and the address at both ends",
		}}
	case p.unsent != nil:
		return []Finding{notChecked("the size of frames to "+at, p.unsent, "run it as root")}
	case p.largest() == 0:
		return []Finding{notChecked("the size of frames to "+at, errors.New("no ICMP echo request is answered"),
			"let ICMP pass between the hosts")}
	case !p.passesMTU() && p.answered[0] == echoRounds: // random loss is no evidence of a small MTU
		return []Finding{p.tooSmall(siblings, at)}
	case answers && p.api != nil:
		return []Finding{p.blocked("control API", p.api, at)}
	case answers && p.raft != nil:
		return []Finding{p.blocked("Raft log", p.raft, at)}
	case p.answered[0] < echoRounds:
		return []Finding{{
			Severity: Warning,
			Summary:  fmt.Sprintf("%d of %d small packets to %s were lost", echoRounds-p.answered[0], echoRounds, at),
			Impact:   "moves are slow or refused, and a host may count as lost",
			Remedy: remedy(
				"check the cable and the error counters: `ip -s link`",
				"check the cable, and the error counters of the switch"),
		}}
	}
	list := []Finding{fine("%s: packets of %d bytes pass both ways", at, p.mtu())}
	if !answers && p == siblings[0] {
		list = append(list,
			notChecked("the daemon of host "+p.host, p.api, startPeer))
	}
	return list
}

func (p *path) tooSmall(all []*path, at string) Finding {
	f := Finding{
		Severity: Critical,
		Summary:  fmt.Sprintf("packets of %d bytes to %s are lost; packets of %d bytes pass", p.mtu(), at, p.largest()),
		Impact:   "small messages pass but large messages do not, so Raft replication and moves hang",
		Remedy: remedy(
			fmt.Sprintf("set the same MTU on both hosts and all switches between them; "+
				"until then `ip link set INTERFACE mtu %d` on both hosts", p.largest()),
			"let all switches between the hosts pass frames of the hosts' MTU"),
	}
	if slices.ContainsFunc(all, func(p *path) bool { return p.api == nil && p.passesMTU() }) {
		f.Severity = Warning
	}
	return f
}

func (p *path) blocked(what string, err error, at string) Finding {
	return Finding{
		Severity: Warning,
		Summary:  fmt.Sprintf("the port of the %s of %s does not answer: %v", what, at, err),
		Impact:   "the hosts cannot use this LAN, although it answers pings",
		Remedy: remedy(
			"let TCP pass between the hosts, on port 7001, api_port and the ephemeral ports, "+
				"and UDP on port 7001: `nft list ruleset`",
			"let the switches pass TCP on port 7001, api_port and the ephemeral ports, and UDP on port 7001"),
	}
}
