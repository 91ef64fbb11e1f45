package qemu

import (
	"sync"
	"testing"
	"time"

	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/protection"
	"bumpless/appliance/vm"
	"bumpless/iec61850/ether"
	"bumpless/migrate/gatewayapi"
)

// systemReset is ordered at the monitor; the guest's own resets are in package protection.
const systemReset protection.Reset = "system_reset"

func TestE2EAMovedGuestOutlivesEveryReset(t *testing.T) {
	r := newRig(t, 500)
	r.equip("-device i6300esb")
	r.boot()
	for moves := range 2 {
		for range 1 + 2*moves { // once, and then three times in a row
			r.moveAway("bumpless")
		}
		for _, order := range []protection.Reset{systemReset, protection.Reboot, protection.WatchdogEnds, protection.DriverReload} {
			r.reset(order)
		}
	}
	r.moveAway("bumpless") // a guest that was reset moves as well as any
}

// reset the guest, and wait until it has verified its memory again, in the same process.
func (r *rig) reset(order protection.Reset) {
	r.t.Helper()
	from := time.Now()
	if order == systemReset {
		q := r.monitor(r.at, r.epoch)
		must(r.t, q.Execute(r.within(10*time.Second), string(order), nil, nil))
		must(r.t, q.Close())
	} else {
		r.order(order)
	}
	back, err := r.observer.Wait(r.settings.GocbRef, 2*time.Minute, func(s Sighting) bool {
		booted := s.Report.BootID != r.bootID
		return s.At.After(from.Add(time.Second)) && booted == (order != protection.DriverReload) && s.Report.VerifyPasses >= 1
	})
	if err != nil {
		console, _ := r.runners[r.at].Console(r.within(10*time.Second), rigGuest, r.epoch)
		r.t.Fatalf("%s: the guest does not come back: %v; its copy is %q; console: %s", order, err, r.look(r.at, r.epoch), console[max(0, len(console)-1000):])
	}
	if state := r.look(r.at, r.epoch); state != vm.Running || back.Source != r.at || back.Report.CorruptPages != 0 {
		r.t.Fatalf("%s: the copy on %s is %q, heard from %s: %+v; want it running and heard there, its memory intact", order, r.at, state, back.Source, back.Report)
	}
	r.t.Logf("%s on %s: back after %v", order, r.at, back.At.Sub(from))
	r.bootID = back.Report.BootID
}

// order the guest over the station bus to reset itself.
func (r *rig) order(reset protection.Reset) {
	r.t.Helper()
	bus, err := ether.Open("br-" + r.at)
	must(r.t, err)
	defer bus.Close()
	broadcast := ether.Addr{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}
	payload := make([]byte, 46) // the shortest frame's
	copy(payload, reset)
	must(r.t, bus.Send(ether.Frame{Dst: broadcast, EtherType: protection.ResetEtherType, Payload: payload}))
}

func TestE2EAGuestIsAnnouncedWhereItRunsAndOnlyAfterCommit(t *testing.T) {
	r := newRig(t, 500)
	r.boot()
	heard := r.announcements()
	m := r.begin(func(s *gatewayapi.SourceConfig, _ *gatewayapi.DestinationConfig) {
		s.PauseAt, s.BudgetMs = gatewayapi.AtReady, killBudgetMs
	})
	if result := m.source.result(); result == nil || result.Outcome != gatewayapi.RolledBack || result.Parts.ReadyMs == 0 {
		t.Fatalf("result = %+v; want it rolled back behind READY", result)
	}
	m.settle()
	m.runsOnlyOn(m.from)
	if n := heard(m.to); n != 0 {
		t.Errorf("a guest that was loaded, and never ran, was announced %d times; want never", n)
	}
	for range 2 { // also where it had come from
		from := r.at
		before := heard(from)
		r.moveAway("bumpless")
		end := time.Now().Add(10 * time.Second)
		for heard(r.at) < announcements && time.Now().Before(end) {
			time.Sleep(10 * time.Millisecond)
		}
		if there, here := heard(r.at), heard(from)-before; there < announcements || here != 0 {
			t.Errorf("the guest was announced %d times where it runs, and %d times where it ran; want %d and none", there, here, announcements)
		}
	}
}

// announcements of one network device after a move.
const announcements = 5

// announcements counts the frames that QEMU sends in a guest's name, by host.
func (r *rig) announcements() func(host string) int {
	const reverseARP = 0x8035 // RFC 903
	var mu sync.Mutex
	heard := map[string]int{}
	for _, host := range []string{srcHost, dstHost} {
		conn, err := ether.Open("br-"+host, reverseARP)
		must(r.t, err)
		r.t.Cleanup(func() { _ = conn.Close() })
		go func() {
			for {
				if _, err := conn.Receive(time.Time{}); err != nil {
					return // closed
				}
				mu.Lock()
				heard[host]++
				mu.Unlock()
			}
		}()
	}
	return func(host string) int {
		mu.Lock()
		defer mu.Unlock()
		return heard[host]
	}
}
