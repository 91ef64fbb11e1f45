package cluster

import (
	"testing"
	"time"

	"bumpless/ha/agent"
	"bumpless/migrate/move"
)

func TestLeaseAnswerReachesMatchingRequest(t *testing.T) {
	var d leaseWaiters
	first, forgetFirst := d.wait("host-a", time.Second)
	defer forgetFirst()
	later, forgetLater := d.wait("host-a", 2*time.Second)
	defer forgetLater()
	other, forgetOther := d.wait("host-b", time.Second)
	defer forgetOther()
	d.answer("host-a", time.Second, leaseAnswer{granted: true, index: 7})
	if a := <-first; !a.granted || a.index != 7 {
		t.Errorf("answer = %+v; want the grant at index 7", a)
	}
	select {
	case a := <-later:
		t.Errorf("a later request of the host got the answer %+v", a)
	case a := <-other:
		t.Errorf("another host's request got the answer %+v", a)
	default:
	}
}

func TestFirstLeaseAnswerWins(t *testing.T) {
	var d leaseWaiters
	answer, forget := d.wait("host-a", time.Second)
	defer forget()
	d.answer("host-a", time.Second, leaseAnswer{reason: "no quorum"})
	d.answer("host-a", time.Second, leaseAnswer{granted: true}) // must not block either
	if a := <-answer; a.granted || a.reason != "no quorum" {
		t.Errorf("answer = %+v; want the refusal that came first", a)
	}
}

func TestLeaseAnswerWithoutWaiterIsDropped(t *testing.T) {
	var d leaseWaiters
	_, forget := d.wait("host-a", time.Second)
	forget()
	d.answer("host-a", time.Second, leaseAnswer{granted: true})
	if len(d.waiting) != 0 {
		t.Errorf("%d requests are kept; want none", len(d.waiting))
	}
}

// The agent allows a move to stop a guest only if the host's lease lasts for the guest's blackout budget plus
// agent.StopWithin (mayStop in ha/agent). The migrator must not rely on that permission for any longer.
func TestLeaseCoversGatewayStopPermission(t *testing.T) {
	if covers := agent.StopWithin; move.LeaseCovers > covers {
		t.Errorf("the gateway uses a stop permission for %v, but the failover delay covers only %v", move.LeaseCovers, covers)
	}
}
