package stationbus

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"time"

	"bumpless/appliance/config"
	"bumpless/iec61850/ether"
	"bumpless/iec61850/goose"
	"bumpless/watchdog/deadline"
)

// publishingGuest returns guest number n, with its own source address, destination address and control block.
func publishingGuest(n int) config.Guest {
	return config.Guest{
		Name:  fmt.Sprint("main", n),
		Ports: []config.Port{{Network: config.StationNetwork, MAC: fmt.Sprint("02:00:00:00:00:0", n)}},
		Streams: []config.Stream{{
			GOOSE:     fmt.Sprint("gcb", n),
			Address:   fmt.Sprint("01:0c:cd:01:00:0", n),
			MaxTimeMs: 60_000,
		}},
	}
}

func TestReconfigureKeepsStreamState(t *testing.T) {
	l := newListening(t)
	l.inject("main2", 1, 60_000)
	next := *l.config.Current()
	next.Guests = []config.Guest{next.Guests[1], publishingGuest(3)}
	l.config.Set(&next)
	if reason := l.Unable("g", []string{"main3"}); reason == "" {
		t.Error("Unable() of a partner whose new stream was never received = \"\"; want a reason")
	}
	if got := l.Guest("main2"); len(got) != 1 || got[0].Frames != 1 {
		t.Errorf("Guest() of an unchanged guest = %+v; want its one frame", got)
	}
	if got := l.Guest("main1"); len(got) != 0 {
		t.Errorf("Guest() of a removed guest = %+v; want no streams", got)
	}
}

func TestUnreadableSCDIsAnAlarm(t *testing.T) {
	broken := publishingGuest(2)
	broken.Streams = []config.Stream{{SCD: "/missing.scd", IED: "P2"}}
	site := config.Site{Guests: []config.Guest{publishingGuest(1), broken}}
	got, _ := NewMonitor(config.NewLive(site), "host-a", slog.New(slog.DiscardHandler)).Read(t.Context())
	if len(got) != 1 || got[0].Key().String() != "streams.not-known main2" {
		t.Errorf("Read() = %v; want streams.not-known for main2", got)
	}
}

func TestKernelFiltersFollowTheConfiguration(t *testing.T) {
	ip(t, `link add br1 type bridge stp_state 0 forward_delay 0
		link set br1 up
		link add up1 type veth peer name bus1
		link set up1 master br1 up
		link set bus1 up`)
	bus, err := ether.Open("bus1")
	if err != nil {
		t.Fatal(err)
	}
	defer bus.Close()
	site := config.Site{Hosts: []config.Host{{Name: "host-a", BusBridge: "br1"}}}
	cfg, log := config.NewLive(site), slog.New(slog.DiscardHandler)
	m, p := NewMonitor(cfg, "host-a", log), NewPresence(cfg, "host-a", log)
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	wg.Go(func() { _ = m.Run(ctx) })
	wg.Go(func() { _ = p.Run(ctx) })

	measuredFrames := func(guest string) (n int) {
		for _, one := range p.Since(time.Minute, 0, []string{guest}) {
			n += one.Frames
		}
		return n
	}
	for n := byte(1); n <= 2; n++ {
		g := publishingGuest(int(n))
		site.Guests = append(site.Guests[:n-1:n-1], g)
		cfg.Set(&config.Snapshot{Site: site})
		for sq := uint32(0); m.Guest(g.Name)[0].State != deadline.OnTime || measuredFrames(g.Name) == 0; sq++ {
			if sq == 2000 {
				t.Fatalf("%s: stream %+v, %d frames measured; want it on time and measured", g.Name, m.Guest(g.Name),
					measuredFrames(g.Name))
			}
			payload, err := goose.Marshal(goose.Frame{PDU: goose.PDU{
				GocbRef:             g.Streams[0].GOOSE,
				TimeAllowedToLiveMs: 60_000,
				StNum:               1,
				SqNum:               sq,
				ConfRev:             1,
			}})
			if err == nil {
				err = bus.Send(ether.Frame{
					Src:       ether.Addr{2, 0, 0, 0, 0, n},
					Dst:       ether.Addr{1, 0x0c, 0xcd, 1, 0, n},
					EtherType: goose.EtherType,
					Payload:   payload,
				})
			}
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(10 * time.Millisecond)
		}
	}
	if m.Guest("main1")[0].Frames == 0 || measuredFrames("main1") == 0 {
		t.Error("main1 lost its stream state or its measurements when main2 was added")
	}
}
