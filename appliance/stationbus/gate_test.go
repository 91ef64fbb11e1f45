package stationbus

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/config"
	"bumpless/ha/agent"
	"bumpless/ha/replicated"
	"bumpless/iec61850/ether"
	"bumpless/iec61850/goose"
)

// listening is a Monitor for main1 and main2 into which the test injects frames.
type listening struct {
	*Monitor
	t  *testing.T
	sq uint32
}

func newListening(t *testing.T) *listening {
	var guests []config.Guest
	for _, name := range []string{"MAIN1", "MAIN2"} {
		guests = append(guests, config.Guest{
			Name:    strings.ToLower(name),
			Streams: []config.Stream{{GOOSE: name + "LD0/LLN0$GO$gcbTrip", MaxTimeMs: 60_000}},
		})
	}
	m := NewMonitor(config.NewLive(config.Site{Guests: guests}), "host-a", slog.New(slog.DiscardHandler))
	m.begin()
	return &listening{m, t, 0}
}

func (l *listening) inject(guest string, stNum uint32, livesMs uint32) {
	l.t.Helper()
	l.sq++
	payload, err := goose.Marshal(goose.Frame{PDU: goose.PDU{
		GocbRef:             strings.ToUpper(guest) + "LD0/LLN0$GO$gcbTrip",
		TimeAllowedToLiveMs: livesMs,
		StNum:               stNum,
		SqNum:               l.sq,
		ConfRev:             1,
	}})
	if err != nil {
		l.t.Fatal(err)
	}
	l.receive(ether.Frame{EtherType: goose.EtherType, Payload: payload, Received: time.Now()})
}

func (l *listening) mayStop(wait time.Duration, force bool) error {
	ctx, cancel := context.WithTimeout(l.t.Context(), wait)
	defer cancel()
	return l.MayStop(ctx, func() Evidence { return l.evidence("main1", "main2") }, "main1", force, 300*time.Millisecond)
}

// evidence returns the Monitor's evidence, for a group of guests that all run on its host.
func (l *listening) evidence(group ...string) Evidence {
	state, report := replicated.NewState(), l.Report()
	for _, name := range group {
		state.Guests[name] = replicated.Guest{
			GuestSpec:   replicated.GuestSpec{Name: name, Group: "bay-1"},
			WantRunning: true,
			Owner:       l.host,
			Instance:    1,
			MayRun:      map[string]uint64{l.host: 1},
		}
		r := report.Guests[name]
		r.Epoch, r.Status = 1, agent.Running
		report.Guests[name] = r
	}
	return Evidence{
		Self:    l.host,
		Guests:  l.config.Current().Guests,
		State:   state,
		Reports: map[string]Report{l.host: {GuestsReport: report}},
	}
}

func (l *listening) Unable(guest string, partners []string) string {
	return l.evidence(append(partners, guest)...).Unable(guest)
}

func TestStopWaitsForPartnerAndBurst(t *testing.T) {
	l := newListening(t)
	l.inject("main1", 1, 3000)
	if err := l.mayStop(50*time.Millisecond, false); err == nil || !strings.Contains(err.Error(), "main2") {
		t.Errorf("MayStop() without frames from the partner = %v; want an error that names the partner", err)
	}
	if err := l.mayStop(50*time.Millisecond, true); err != nil {
		t.Errorf("with force: %v", err)
	}
	l.inject("main2", 1, 60_000)
	if err := l.mayStop(50*time.Millisecond, false); err != nil {
		t.Errorf("MayStop() with frames from the partner = %v; want nil", err)
	}
	l.inject("main1", 2, 100) // a new event, whose timeAllowedToLive is only 100 ms
	if err := l.mayStop(50*time.Millisecond, true); err == nil || !strings.Contains(err.Error(), "repeats an event") {
		t.Errorf("right after an event: %v; want a refusal, even with force", err)
	}
	time.AfterFunc(50*time.Millisecond, func() { l.inject("main1", 2, 3000) })
	if err := l.mayStop(200*time.Millisecond, false); err != nil {
		t.Errorf("MayStop() when the burst ends during the wait = %v; want nil", err)
	}
}

func TestExternalPartnerIsChecked(t *testing.T) {
	relay := config.Stream{GOOSE: "MAIN2LD0/LLN0$GO$gcbTrip", OfPartner: true}
	m := NewMonitor(config.NewLive(config.Site{Guests: []config.Guest{{Name: "main1",
		Streams: []config.Stream{relay}}}}), "host-a", slog.New(slog.DiscardHandler))
	m.begin()
	l := &listening{m, t, 0}
	if reason := l.Unable("main1", nil); !strings.Contains(reason,
		"its partner outside the site is not proved able to trip") {
		t.Errorf("Unable() without frames from the relay = %q; want a reason", reason)
	}
	l.inject("main2", 1, 3000)
	if reason := l.Unable("main1", nil); reason != "" || len(l.Guest("main1")) != 0 ||
		len(l.PartnerOutside("main1")) != 1 {
		t.Errorf("with frames from the relay: %q, %v, %v", reason, l.Guest("main1"), l.PartnerOutside("main1"))
	}
}

func TestLaggingMonitorReportsUnknown(t *testing.T) {
	l := newListening(t)
	l.inject("main2", 1, 60_000)
	if reason := l.Unable("g", []string{"main2"}); reason != "" {
		t.Fatalf("Unable() right after a frame = %q; want none", reason)
	}
	time.Sleep(maxLag + 50*time.Millisecond) // simulate a listener that gets no CPU time
	if reason := l.Unable("g", []string{"main2"}); !strings.Contains(reason,
		"is unknown: this host is too busy to listen") {
		t.Errorf("Unable() after 300 ms without polling = %q; want unknown", reason)
	}
}
