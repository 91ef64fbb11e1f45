package qemu

import (
	"testing"

	. "bumpless/appliance/testbed"
	"bumpless/migrate/bandwidth"
	"bumpless/migrate/migratorapi"
)

// over moves the guest with one connection in each of the given LANs. It returns the result and whether the guest was
// stopped. If the callback during is not nil, it is called when the transfer of memory begins.
func (r *serviceRig) over(lans []string, during func()) (result *migratorapi.Result, stopped bool) {
	r.t.Helper()
	m := r.begin(func(s *migratorapi.SourceConfig, d *migratorapi.DestinationConfig) {
		d.Listen = nil
		for _, lan := range lans {
			d.Listen = append(d.Listen, Address(r.bed.Host(other(r.at)).Number, lan)+":0")
			s.LANs = append(s.LANs, bandwidth.LAN{CapacityMbitPerS: serviceLink, ReserveMbitPerS: serviceReserve})
		}
		s.Policy = "precopy" // this policy waits for nothing but the link
	})
	m.source.until("its end", func(e migratorapi.Event) bool {
		stopped = stopped || e.Phase == migratorapi.Stopped
		if e.Phase == migratorapi.Streaming && e.Pass == nil && during != nil {
			during()
		}
		return false
	})
	m.destination.send("abort") // as the daemon does if a move fails while connecting
	result, _ = m.settle()
	if result == nil {
		r.t.Fatal("the source's migrator exited without a result")
	}
	r.t.Logf("over %v: stopped: %v, %+v", lans, stopped, *result)
	m.runsOnlyOn(r.at)
	return result, stopped
}

// moves moves the guest over the LANs. It tries up to three times, because a busy machine can cause a rollback.
func (r *serviceRig) moves(lans ...string) *migratorapi.Result {
	r.t.Helper()
	for range 3 {
		if result, _ := r.over(lans, nil); result.Outcome == migratorapi.Moved {
			return result
		}
	}
	r.t.Fatalf("over %v: three moves failed", lans)
	return nil
}

func TestE2EAMoveOverTwoLANsTakesHalfTheTime(t *testing.T) {
	r := newServiceRig(t)
	r.boot()
	one, both := r.moves(LANA), r.moves(LANA, LANB)
	t.Logf("one LAN of %d Mbit/s: %.2f s, %d bytes; two: %.2f s, %d bytes",
		serviceLink, one.TotalS, one.LinkBytes, both.TotalS, both.LinkBytes)
	if both.TotalS > 0.75*one.TotalS {
		t.Errorf("over two LANs the move took %.2f s, over one %.2f s; want three quarters of it at most",
			both.TotalS, one.TotalS)
	}
}

// One of the two LANs stops forwarding while memory is being sent, but its link stays up. By itself, the other LAN
// would soon deliver everything except the few pages that are stuck in the failed LAN.
func TestE2EALANThatDiesDoesNotStopTheGuest(t *testing.T) {
	r := newServiceRig(t)
	r.boot()
	from := r.at
	result, stopped := r.over([]string{LANA, LANB}, func() {
		must(t, r.bed.Stall(dstHost, LANB))
	})
	if result.Outcome != migratorapi.Failed || stopped || r.at != from || !result.LinkBroke {
		t.Fatalf("stopped: %v, %+v; want it failed by the link, and the guest never stopped", stopped, *result)
	}
	if result.TotalS > 15 { // without dead-link detection it takes 20 s
		t.Errorf("the move ended after %.1f s; want the dead LAN detected in about 3 s", result.TotalS)
	}
	// The next move uses the remaining LAN.
	if r.moves(LANA, LANB); r.at == from {
		t.Error("the guest is still where it was")
	}
}
