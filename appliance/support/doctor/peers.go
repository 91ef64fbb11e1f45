package doctor

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"sync"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/api/rpc"
	"bumpless/appliance/vm"
)

// peer is another host, as its daemon describes it.
type peer struct {
	err          error         // set if the host does not answer
	unasked      bool          // this host has no certificate, so it sent no request
	ahead        time.Duration // how far the peer's clock is ahead of this host's
	capabilities vm.Capabilities
	unable       error // why capabilities is empty; a witness has no QEMU
}

// askPeers asks all other hosts at the same time.
func (m *machine) askPeers(ctx context.Context) map[string]peer {
	tls, err := m.tls()
	var mu sync.Mutex
	var wait sync.WaitGroup
	peers := map[string]peer{}
	for _, h := range m.site.Hosts {
		if h.Name == m.self.Name {
			continue
		}
		if err != nil {
			peers[h.Name] = peer{err: err, unasked: true}
			continue
		}
		wait.Add(1)
		go func() {
			defer wait.Done()
			p := askPeer(ctx, rpc.NewClient(h.Name, h.Addresses(), h.APIPort, tls))
			mu.Lock()
			defer mu.Unlock()
			peers[h.Name] = p
		}()
	}
	wait.Wait()
	return peers
}

func askPeer(ctx context.Context, c *rpc.Client) (p peer) {
	s, err := api.GetStatus.Call(ctx, c, api.Nothing{})
	if err != nil {
		return peer{err: err}
	}
	p.ahead = time.Until(time.UnixMilli(s.AtMs)) // the daemon sets AtMs just before it responds
	raw, err := api.PeerCapabilities.Call(ctx, c, api.Nothing{})
	if err == nil {
		err = json.Unmarshal(raw, &p.capabilities)
	}
	p.unable = err
	return p
}

// unreachablePeers returns one NotChecked finding for the hosts that did not answer, or nil if all answered.
func unreachablePeers(what string, peers map[string]peer) (found []Finding) {
	var names []string
	for name, p := range peers {
		if p.err != nil {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	slices.Sort(names)
	do := "if the daemon is not running on such a host, " + startPeer
	if peers[names[0]].unasked {
		do = "give this host its certificate first: see the check `certificates`"
	}
	return []Finding{notChecked(what+" of "+strings.Join(names, ", "), peers[names[0]].err, do)}
}
