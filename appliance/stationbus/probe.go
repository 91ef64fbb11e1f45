//go:build linux

package stationbus

import (
	"context"
	"slices"
	"time"

	"bumpless/appliance/config"
	"bumpless/appliance/host/bridge"
	"bumpless/appliance/host/clock"
	"bumpless/iec61850/ether"
	"bumpless/iec61850/goose"
	"bumpless/iec61850/sv"
)

const (
	// probeInterval is how often this host briefly listens to all publishers on the station bus, as long as no expected
	// stream is missing. While a stream is missing, the host listens every probeTick.
	probeInterval = 2 * time.Second
	probeTick     = 100 * time.Millisecond
	// Each brief period of listening (a probe) ends after probeWindow or after probeFrames incoming frames, whichever
	// comes first.
	probeWindow = 200 * time.Millisecond
	probeFrames = 256
	// inputMemory is how long the loss of a merging unit's Sampled Values is remembered. A guest that falls silent
	// within this time may have done so because it lost those inputs.
	inputMemory = 30 * time.Second
	// portInterval is the time between two checks of the uplink while all streams arrive.
	portInterval = 500 * time.Millisecond
)

// Probe checks whether this host is connected to the station bus, until ctx ends. It samples the GOOSE and Sampled
// Values of all publishers, which would be too many to receive continuously.
func (m *Monitor) Probe(ctx context.Context) error {
	var checked, sampled time.Time
	for clock.Tick(ctx, probeTick) {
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
		if !overdue && time.Since(sampled) < probeInterval {
			continue
		}
		sampled = time.Now()
		restarts := slices.ContainsFunc(site.Guests, func(g config.Guest) bool { return g.RestartWhenSilentMs > 0 })
		if err == nil && (hasStreams(site) || restarts) {
			m.sample(uplink, true)
		}
		for _, name := range self.Networks { // merging units may be on a process bus
			if uplink, err := bridge.ForwardingUplink(name); restarts && err == nil {
				m.sample(uplink, false)
			}
		}
		m.mu.Lock()
		m.probed = sampled.Sub(m.start)
		m.mu.Unlock()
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

// sample briefly receives the frames that pass an uplink. bus is true if the uplink leads to the station bus.
func (m *Monitor) sample(uplink string, bus bool) {
	conn, err := ether.OpenStreams(uplink, nil, goose.EtherType, sv.EtherType)
	if err != nil {
		return // without a listener, this host is treated as receiving nothing from the station bus
	}
	defer conn.Close()
	for n, end := 0, time.Now().Add(probeWindow); n < probeFrames; {
		f, err := conn.Receive(end)
		if err != nil {
			break
		}
		if !f.Leaving && (f.EtherType == goose.EtherType || f.EtherType == sv.EtherType) {
			n++
			m.sampled(f, bus)
		}
	}
}

// sampled records a frame that arrived during one of the brief periods in which this host listens to all publishers.
func (m *Monitor) sampled(f ether.Frame, bus bool) {
	m.lock()
	defer m.mu.Unlock()
	if bus {
		m.lastIncoming = m.now()
	}
	if f.EtherType != sv.EtherType {
		return
	}
	frame, err := sv.Unmarshal(f.Payload)
	if err != nil || len(frame.ASDUs) == 0 {
		return
	}
	id := frame.ASDUs[0].SvID
	if _, known := m.inputs[id]; len(m.sv[id]) == 0 && (known || len(m.inputs) < probeFrames) {
		m.inputs[id] = m.now()
	}
}

// InputsFailed reports whether a guest's silence, which began the given time ago, may have a cause outside the guest:
// this host is cut off from the station bus, or a merging unit has stopped since shortly before the silence. It also
// returns true until a probe has ruled that out.
func (m *Monitor) InputsFailed(ago time.Duration) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	began := m.now() - ago
	for _, seen := range m.inputs {
		if seen < m.probed && seen > began-inputMemory {
			return true
		}
	}
	return m.cutOff != "" || m.probed < began
}
