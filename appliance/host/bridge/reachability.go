package bridge

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"bumpless/iec61850/ether"
	"bumpless/iec61850/goose"
	"bumpless/iec61850/sv"
)

// Hearing finds guests that run and send, and are not heard on the station bus. It
// judges by frames, so that it also sees what no setting of the bridge explains.
type Hearing struct {
	Bridge string
	Guests func() []Guest
	Report func(byGuest map[string]Problem)
	Log    *slog.Logger

	known map[string]*hearing // by the guest's interface
}

// hearing of one guest.
type hearing struct {
	since        time.Time // when it was first seen running
	judged, mute bool
}

const (
	hearingPause  = 2 * time.Second // between two rounds
	hearingWindow = time.Second     // in which a guest has to send, or nothing is said of it
	// crossing is what a frame may take from the guest's interface to the uplink.
	crossing = 100 * time.Millisecond
)

// Run until ctx ends.
func (h *Hearing) Run(ctx context.Context) {
	h.known = map[string]*hearing{}
	for ctx.Err() == nil {
		h.round(ctx)
		select {
		case <-ctx.Done():
		case <-time.After(hearingPause):
		}
	}
}

// round listens to all guests that run, at the same time.
func (h *Hearing) round(ctx context.Context) {
	before := h.known
	h.known = map[string]*hearing{}
	uplink, _ := uplinkOf(h.Bridge) // "": nobody is heard
	var guests []Guest
	var all sync.WaitGroup
	for _, g := range h.Guests() {
		if !g.Running {
			continue
		}
		known := before[g.Tap]
		if known == nil {
			known = &hearing{since: time.Now()}
		}
		guests, h.known[g.Tap] = append(guests, g), known
		all.Go(func() { h.judge(ctx, g, known, uplink) })
	}
	all.Wait()
	unheard := map[string]Problem{}
	for _, g := range guests {
		if h.known[g.Tap].mute {
			unheard[g.Name] = Problem{Silences, "guest " + g.Name + " runs, but is not heard on the station bus",
				"bridge " + h.Bridge + " does not pass on what it sends", "see the other alarms, `bridge link` and the firewall"}
		}
	}
	h.Report(unheard)
}

func (h *Hearing) judge(ctx context.Context, g Guest, known *hearing, uplink string) {
	switch heard, sends := compare(ctx, g, uplink); {
	case ctx.Err() != nil: // the comparison was interrupted
	case heard && (known.mute || !known.judged):
		h.Log.Info("the guest is heard on the station bus", "guest", g.Name, "after_ms", time.Since(known.since).Milliseconds())
		known.judged, known.mute = true, false
	case !heard && sends:
		known.judged, known.mute = true, true
	}
}

// bridgedTypes are those that no firewall for IP drops.
var bridgedTypes = []uint16{goose.EtherType, sv.EtherType, 0x0806}

// compare what is heard of a guest on both sides of the bridge. It sends when a frame to
// everybody came from it long enough ago to have crossed the bridge: others may be for a
// guest of the same host.
func compare(ctx context.Context, g Guest, uplink string) (heard, sends bool) {
	end := time.Now().Add(hearingWindow)
	behind, missing := ether.OpenPort(uplink, g.Address, ether.Out) // first: it must not miss what the other hears
	if missing == nil {
		defer behind.Close()
		defer context.AfterFunc(ctx, func() { behind.Close() })()
	}
	before, err := ether.OpenPort(g.Tap, g.Address, ether.In)
	if err != nil {
		return false, false // the guest has just ended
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
		if err != nil {
			return false, false
		}
		if f.Dst[0]&1 == 1 && slices.Contains(bridgedTypes, f.EtherType) && time.Since(f.Received) > crossing {
			return false, true
		}
	}
}
