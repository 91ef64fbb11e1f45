package qemu

import (
	"sync"
	"testing"
	"time"

	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/protection"
	"bumpless/appliance/vm"
	"bumpless/iec61850/ether"
	"bumpless/migrate/migratorapi"
)

// systemReset is a reset through QMP. Package protection defines the resets that the guest performs itself.
const systemReset protection.Reset = "system_reset"

func TestE2EMovedGuestSurvivesEveryReset(t *testing.T) {
	r := newRig(t, 500)
	r.equip("-device i6300esb")
	r.boot()
	for moves := range 2 {
		for range 1 + 2*moves { // once, and then three times in a row
			r.moveAway("bumpless")
		}
		for _, kind := range []protection.Reset{systemReset, protection.Reboot, protection.WatchdogEnds,
			protection.DriverReload} {
			r.reset(kind)
		}
	}
	r.moveAway("bumpless") // the guest can still move after the resets
}

// reset resets the guest, and waits until it has verified its memory again in the same QEMU process.
func (r *rig) reset(kind protection.Reset) {
	r.t.Helper()
	from := time.Now()
	if kind == systemReset {
		q := r.monitor(r.at, r.epoch)
		must(r.t, q.Execute(r.within(10*time.Second), string(kind), nil, nil))
		must(r.t, q.Close())
	} else {
		r.sendReset(kind)
	}
	back, err := r.observer.Wait(r.settings.GocbRef, 2*time.Minute, func(s Sighting) bool {
		booted := s.Report.BootID != r.bootID
		return s.At.After(from.Add(time.Second)) && booted == (kind != protection.DriverReload) &&
			s.Report.VerifyPasses >= 1
	})
	if err != nil {
		console, _ := r.runners[r.at].Console(r.within(10*time.Second), rigGuest, r.epoch)
		r.t.Fatalf("%s: the guest does not come back: %v; its instance is %q; console: %s",
			kind, err, r.state(r.at, r.epoch), console[max(0, len(console)-1000):])
	}
	if state := r.state(r.at, r.epoch); state != vm.Running || back.Source != r.at || back.Report.CorruptPages != 0 {
		r.t.Fatalf("%s: the instance on %s is %q, frames come from %s: %+v; want it running there with intact memory",
			kind, r.at, state, back.Source, back.Report)
	}
	r.t.Logf("%s on %s: back after %v", kind, r.at, back.At.Sub(from))
	r.bootID = back.Report.BootID
}

// sendReset sends the guest a control frame that makes it reset itself.
func (r *rig) sendReset(reset protection.Reset) {
	r.t.Helper()
	bus, err := ether.Open("br-" + r.at)
	must(r.t, err)
	defer bus.Close()
	broadcast := ether.Addr{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}
	payload := make([]byte, 46) // minimum Ethernet payload
	copy(payload, reset)
	must(r.t, bus.Send(ether.Frame{Dst: broadcast, EtherType: protection.ResetEtherType, Payload: payload}))
}

func TestE2EAGuestIsAnnouncedWhereItRunsAndOnlyAfterCommit(t *testing.T) {
	r := newRig(t, 500)
	r.boot()
	announced := r.announcements()
	m := r.begin(func(s *migratorapi.SourceConfig, _ *migratorapi.DestinationConfig) {
		s.PauseAt, s.BudgetMs = migratorapi.AtReady, killBudgetMs
	})
	if result := m.source.result(); result == nil || result.Outcome != migratorapi.RolledBack ||
		result.Parts.ReadyMs == 0 {
		t.Fatalf("result = %+v; want it rolled back after READY", result)
	}
	m.settle()
	m.runsOnlyOn(m.from)
	if n := announced(m.to); n != 0 {
		t.Errorf("a guest that was loaded, and never ran, was announced %d times; want never", n)
	}
	for range 2 { // the second move returns to the original host
		from := r.at
		before := announced(from)
		r.moveAway("bumpless")
		end := time.Now().Add(10 * time.Second)
		for announced(r.at) < announcements && time.Now().Before(end) {
			time.Sleep(10 * time.Millisecond)
		}
		if there, here := announced(r.at), announced(from)-before; there < announcements || here != 0 {
			t.Errorf("the guest was announced %d times where it runs, and %d times where it ran; want %d and none",
				there, here, announcements)
		}
	}
}

// announcements is how many RARP frames QEMU sends for each network device after a move.
const announcements = 5

// announcements counts the frames that QEMU sends in a guest's name, by host.
func (r *rig) announcements() func(host string) int {
	const reverseARP = 0x8035 // RFC 903
	var mu sync.Mutex
	announced := map[string]int{}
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
				announced[host]++
				mu.Unlock()
			}
		}()
	}
	return func(host string) int {
		mu.Lock()
		defer mu.Unlock()
		return announced[host]
	}
}
