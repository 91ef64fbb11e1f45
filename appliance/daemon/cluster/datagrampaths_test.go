package cluster

import (
	"testing"
	"time"

	"bumpless/appliance/api"
)

func TestPathWithPingsButNoDatagramsIsMarked(t *testing.T) {
	var d datagramPaths
	for _, step := range []struct {
		atS, answeredS int64 // answeredS is negative if Raft does not know the address
		pings, want    bool
	}{
		{0, 0, true, false},
		{10, 0, true, false},
		{11, 0, true, true},
		{12, 12, true, false},
		{20, 12, false, false}, // the whole path has failed
		{30, 12, true, false},  // the probe has had no time to return
		{41, 12, true, true},
		{42, -1, true, false},
		{60, -1, true, false},
	} {
		answered := map[string]time.Time{"10.0.1.1:7001": time.Unix(step.atS, 0)}
		if step.answeredS >= 0 {
			answered["10.0.2.1:7001"] = time.Unix(step.answeredS, 0)
		}
		pings := []api.PathStatus{{Address: "10.0.1.1:7000", Up: true}, {Address: "10.0.2.1:7000", Up: step.pings}}
		d.update(time.Unix(step.atS, 0), "w", pings, answered, 10*time.Second)
		got := []api.PathReport{{To: "w", LAN: "lan-a", Up: true}, {To: "w", LAN: "lan-b", Up: true}}
		if d.mark(got); got[0].NoDatagrams || got[1].NoDatagrams != step.want {
			t.Errorf("at %d s: mark() = %+v; want NoDatagrams false and %v", step.atS, got, step.want)
		}
	}
}
