package stationbus

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/config"
	"bumpless/ha/replicated"
	"bumpless/iec61850/ether"
	"bumpless/iec61850/goose"
)

// listening is a monitor of main1 and main2 that hears what the test sends.
type listening struct {
	*Monitor
	t  *testing.T
	sq uint32
}

func newListening(t *testing.T) *listening {
	var guests []config.Guest
	for _, name := range []string{"MAIN1", "MAIN2"} {
		guests = append(guests, config.Guest{Name: strings.ToLower(name), Streams: []config.Stream{{GOOSE: name + "LD0/LLN0$GO$gcbTrip", MaxTimeMs: 60_000}}})
	}
	m := NewMonitor(config.NewLive(config.Site{Guests: guests}), "host-a", slog.New(slog.DiscardHandler))
	m.begin()
	return &listening{m, t, 0}
}

func (l *listening) hears(guest string, stNum uint32, livesMs uint32) {
	l.t.Helper()
	l.sq++
	payload, err := goose.Marshal(goose.Frame{PDU: goose.PDU{GocbRef: strings.ToUpper(guest) + "LD0/LLN0$GO$gcbTrip", TimeAllowedToLiveMs: livesMs, StNum: stNum, SqNum: l.sq, ConfRev: 1}})
	if err != nil {
		l.t.Fatal(err)
	}
	l.hear(ether.Frame{EtherType: goose.EtherType, Payload: payload, Received: time.Now()})
}

func (l *listening) mayStop(wait time.Duration, force bool) error {
	ctx, cancel := context.WithTimeout(l.t.Context(), wait)
	defer cancel()
	return l.MayStop(ctx, "main1", []string{"main2"}, force, 300*time.Millisecond)
}

func TestAStopWaitsForThePartnerAndForTheEndOfABurst(t *testing.T) {
	l := newListening(t)
	l.hears("main1", 1, 3000)
	if err := l.mayStop(50*time.Millisecond, false); err == nil || !strings.Contains(err.Error(), "main2") {
		t.Errorf("a partner that was not heard: %v; want a refusal that names it", err)
	}
	if err := l.mayStop(50*time.Millisecond, true); err != nil {
		t.Errorf("with force: %v", err)
	}
	l.hears("main2", 1, 60_000)
	if err := l.mayStop(50*time.Millisecond, false); err != nil {
		t.Errorf("the partner is heard: %v", err)
	}
	l.hears("main1", 2, 100) // an event: its subscribers wait for 100 ms only
	if err := l.mayStop(50*time.Millisecond, true); err == nil || !strings.Contains(err.Error(), "repeats an event") {
		t.Errorf("right after an event: %v; want a refusal, even with force", err)
	}
	time.AfterFunc(50*time.Millisecond, func() { l.hears("main1", 2, 3000) })
	if err := l.mayStop(200*time.Millisecond, false); err != nil {
		t.Errorf("the burst ends while the stop waits: %v", err)
	}
}

func TestAPartnerOutsideOfTheSiteIsLookedAt(t *testing.T) {
	relay := config.Stream{GOOSE: "MAIN2LD0/LLN0$GO$gcbTrip", OfPartner: true}
	m := NewMonitor(config.NewLive(config.Site{Guests: []config.Guest{{Name: "main1", Streams: []config.Stream{relay}}}}), "host-a", slog.New(slog.DiscardHandler))
	m.begin()
	l := &listening{m, t, 0}
	if why := l.Unable("main1", nil); !strings.Contains(why, "its partner outside the site (of main1) is not proved able to trip") {
		t.Errorf("a relay that was not heard: %q; want an objection", why)
	}
	l.hears("main2", 1, 3000)
	if why := l.Unable("main1", nil); why != "" || len(l.Guest("main1")) != 0 || len(l.PartnerOutside("main1")) != 1 {
		t.Errorf("a relay that is heard: %q, %v, %v", why, l.Guest("main1"), l.PartnerOutside("main1"))
	}
}

func TestNothingIsProvedByAMonitorThatIsBehind(t *testing.T) {
	l := newListening(t)
	l.hears("main2", 1, 60_000)
	if why := l.Unable("g", []string{"main2"}); why != "" {
		t.Fatalf("heard just now: %s", why)
	}
	time.Sleep(blindAfter + 50*time.Millisecond) // nobody has looked since
	if why := l.Unable("g", []string{"main2"}); !strings.Contains(why, "is unknown: this host is too busy to listen") {
		t.Errorf("not looked for 300 ms: %q; want unknown", why)
	}
}

func TestPartnersAreThoseOfTheGroupThatShouldRun(t *testing.T) {
	s := replicated.State{Guests: map[string]replicated.Guest{}}
	for name, group := range map[string]string{"main1": "bay-1", "main2": "bay-1", "main3": "bay-1", "off": "bay-1", "other": "bay-2", "scada": "", "hmi": ""} {
		s.Guests[name] = replicated.Guest{GuestSpec: replicated.GuestSpec{Name: name, Group: group}, WantRunning: name != "off"}
	}
	if got := Partners(s, "main1"); !slices.Equal(got, []string{"main2", "main3"}) {
		t.Errorf("Partners(main1) = %q", got)
	}
	if got := Partners(s, "scada"); got != nil {
		t.Errorf("Partners(scada) = %q; want none", got)
	}
}
