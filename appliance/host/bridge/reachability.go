package bridge

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"bumpless/appliance/host/clock"
	"bumpless/iec61850/ether"
	"bumpless/iec61850/goose"
	"bumpless/iec61850/sv"
)

// ReachabilityMonitor detects running guests whose frames do not reach the station bus. It observes actual frames, so
// it also finds faults that the bridge's settings do not reveal.
type ReachabilityMonitor struct {
	Bridge string
	Guests func() []Guest
	Report func(byGuest map[string]Problem)
	Log    *slog.Logger

	known map[string]*guestState // keyed by the guest's tap
}

// guestState is the result of the latest checks of one guest.
type guestState struct {
	since         time.Time // when the guest was first seen running
	checked, mute bool
}

const (
	checkInterval = 2 * time.Second // pause between two rounds of checks
	checkWindow   = time.Second     // a guest that sends nothing for this long keeps its previous result
	// crossing is the time that a frame may take from the guest's tap to the uplink.
	crossing = 100 * time.Millisecond
)

// Run checks the guests repeatedly until ctx ends.
func (h *ReachabilityMonitor) Run(ctx context.Context) {
	h.known = map[string]*guestState{}
	for ctx.Err() == nil {
		h.round(ctx)
		clock.Tick(ctx, checkInterval)
	}
}

// round checks all running guests concurrently and reports the problems.
func (h *ReachabilityMonitor) round(ctx context.Context) {
	before := h.known
	h.known = map[string]*guestState{}
	uplink, _ := uplinkOf(h.Bridge) // without an uplink, every guest that sends counts as cut off
	var guests []Guest
	var all sync.WaitGroup
	for _, g := range h.Guests() {
		if !g.Running {
			continue
		}
		known := before[g.Tap]
		if known == nil {
			known = &guestState{since: time.Now()}
		}
		guests, h.known[g.Tap] = append(guests, g), known
		all.Go(func() { h.check(ctx, g, known, uplink) })
	}
	all.Wait()
	cutOff := map[string]Problem{}
	for _, g := range guests {
		if h.known[g.Tap].mute {
			cutOff[g.Name] = Problem{
				Severity: Silences,
				Summary:  "guest " + g.Name + " runs, but its frames do not reach the station bus",
				Impact:   "bridge " + h.Bridge + " does not forward them",
				Remedy:   "check the other alarms, `bridge link` and the firewall",
			}
		}
	}
	h.Report(cutOff)
}

func (h *ReachabilityMonitor) check(ctx context.Context, g Guest, known *guestState, uplink string) {
	switch reaches, sends := compare(ctx, g, uplink); {
	case ctx.Err() != nil: // the comparison was interrupted
	case reaches && (known.mute || !known.checked):
		h.Log.Info("the guest's frames reach the station bus", "guest", g.Name, "after_ms",
			time.Since(known.since).Milliseconds())
		known.checked, known.mute = true, false
	case !reaches && sends:
		known.checked, known.mute = true, true
	}
}

// bridgedTypes lists the EtherTypes that an IP firewall never drops: GOOSE, Sampled Values and ARP.
var bridgedTypes = []uint16{goose.EtherType, sv.EtherType, 0x0806}

// compare listens for a guest's frames on both sides of the bridge. reaches reports whether a frame left the uplink.
// sends reports whether the guest sent a multicast or broadcast frame early enough to have crossed the bridge. Unicast
// frames do not count, because they may be addressed to another guest on this host.
func compare(ctx context.Context, g Guest, uplink string) (reaches, sends bool) {
	end := time.Now().Add(checkWindow)
	// Open the uplink first, so that it cannot miss a frame that is seen at the tap.
	behind, missing := ether.OpenPort(uplink, []ether.Addr{g.Address}, ether.Out)
	if missing == nil {
		defer behind.Close()
		defer context.AfterFunc(ctx, func() { behind.Close() })()
	}
	before, err := ether.OpenPort(g.Tap, []ether.Addr{g.Address}, ether.In)
	if err != nil {
		return false, false // the guest has just stopped, so its tap is gone
	}
	defer before.Close()
	if missing == nil {
		if _, err := (&Listener{behind}).Receive(end); err == nil {
			return true, true
		}
	}
	select {
	case <-time.After(time.Until(end)):
	case <-ctx.Done():
		return false, false
	}
	for {
		f, err := before.Receive(time.Now().Add(10 * time.Millisecond))
		if err != nil || f.Received.After(end) { // a guest may send without a pause
			return false, false
		}
		if f.Dst[0]&1 == 1 && slices.Contains(bridgedTypes, f.EtherType) && time.Since(f.Received) > crossing {
			return false, true
		}
	}
}
