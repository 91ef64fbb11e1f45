package stationbus

import (
	"context"
	"time"

	"bumpless/appliance/host/bridge"
	"bumpless/appliance/host/clock"
	"bumpless/iec61850/ether"
	"bumpless/iec61850/goose"
	"bumpless/iec61850/sv"
)

const (
	// probeInterval is the time between two probes while all streams arrive. Otherwise it is probeTick.
	probeInterval = 2 * time.Second
	probeTick     = 100 * time.Millisecond
	// A probe ends after probeWindow or after probeFrames incoming frames, whichever comes first.
	probeWindow = 200 * time.Millisecond
	probeFrames = 256
	// portInterval is the time between two checks of the uplink while all streams arrive.
	portInterval = 500 * time.Millisecond
)

// Probe checks whether this host is connected to the station bus, until ctx ends. It samples the GOOSE and Sampled
// Values of all publishers, which would be too many to receive continuously.
func (m *Monitor) Probe(ctx context.Context) error {
	var checked, sampled time.Time
	for clock.Pause(ctx, probeTick) {
		site, overdue := m.config.Current(), m.anyOverdue()
		if !overdue && time.Since(checked) < portInterval {
			continue
		}
		checked = time.Now()
		self, _ := site.Host(m.host)
		uplink, err := bridge.ForwardingUplink(self.BusBridge)
		m.mu.Lock()
		if m.cutOff = ""; err != nil {
			m.cutOff = err.Error()
		}
		m.mu.Unlock()
		if err == nil && hasStreams(site) && (overdue || time.Since(sampled) >= probeInterval) {
			sampled = time.Now()
			m.sample(uplink)
		}
	}
	return nil
}

func (m *Monitor) anyOverdue() bool {
	m.lock()
	defer m.mu.Unlock()
	for _, list := range m.guests {
		for _, f := range list {
			if f.Evaluate(m.processed).Overdue {
				return true
			}
		}
	}
	return false
}

// sample briefly receives the frames that arrive at the uplink.
func (m *Monitor) sample(uplink string) {
	conn, err := ether.OpenStreams(uplink, nil, goose.EtherType, sv.EtherType)
	if err != nil {
		return // the host then counts as receiving nothing
	}
	defer conn.Close()
	for n, end := 0, time.Now().Add(probeWindow); n < probeFrames; {
		f, err := conn.Receive(end)
		if err != nil {
			break
		}
		if f.Leaving || f.EtherType != goose.EtherType && f.EtherType != sv.EtherType {
			continue
		}
		n++
		m.mu.Lock()
		m.lastIncoming = m.now()
		m.mu.Unlock()
	}
}
