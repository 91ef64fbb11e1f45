//go:build linux

package stationbus

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/host/clock"
	"bumpless/iec61850/ether"
)

// alternation detects a guest that runs twice. It counts how often the frames from one of its addresses switch between
// leaving this host and arriving from the station bus. A move or a failover causes one switch. Two instances that run
// at the same time cause them continually.
type alternation struct {
	epoch   uint64
	leaving bool // direction of the newest frame
	// changes counts how often the guest's frames switched between outgoing and incoming. The count restarts with each
	// new instance of the guest, and after alternationPause without a switch.
	changes int
	last    time.Duration // when the frames last changed direction, from outgoing to incoming or back
}

const (
	minAlternations  = 5
	alternationPause = 15 * time.Second // longer than the heartbeat interval of a slow GOOSE stream
)

// setEpoch restarts the count for a new instance, so that a series of moves does not count as two instances.
func (a *alternation) setEpoch(epoch uint64) {
	if epoch != a.epoch {
		a.epoch, a.changes = epoch, 0
	}
}

func (a *alternation) receive(at time.Duration, leaving bool) {
	if leaving == a.leaving {
		return
	}
	if at-a.last > alternationPause {
		a.changes = 0
	}
	a.leaving, a.changes, a.last = leaving, a.changes+1, at
}

// twice reports whether two instances of the guest are sending frames at the same time.
func (a *alternation) twice(now time.Duration) bool {
	return a.changes >= minAlternations && now-a.last <= alternationPause
}

// runTwice returns the guests whose address is used both on this host and elsewhere, with the VLAN tag of their frames.
func (p *Presence) runTwice() (guests map[string]ether.VLAN) {
	p.lock()
	defer p.mu.Unlock()
	guests = map[string]ether.VLAN{}
	for _, from := range p.senders {
		if from.alternation.twice(clock.Now()) {
			guests[from.guest.name] = from.guest.vlan
		}
	}
	return guests
}

// Name implements alarm.Source.
func (p *Presence) Name() string { return "station bus senders" }

// Read implements alarm.Source. It returns an alarm for each guest whose address is used both on this host and
// elsewhere on the station bus.
func (p *Presence) Read(context.Context) (alarms []api.Alarm, _ error) {
	p.lock()
	defer p.mu.Unlock()
	found := map[string]ether.Addr{} // the lowest address, so that the alarm's text does not change
	for address, from := range p.senders {
		lowest, seen := found[from.guest.name]
		if from.alternation.twice(clock.Now()) && (!seen || bytes.Compare(address[:], lowest[:]) < 0) {
			found[from.guest.name] = address
		}
	}
	for guest, address := range found {
		alarms = append(alarms, api.NewAlarm(api.AlarmGuestRunsTwice, api.Subject{Guest: guest}, fmt.Sprintf(
			"guest %s sends from host %s, and frames with its address %s also arrive from the station bus",
			guest, p.host, address)))
	}
	return alarms, nil
}
