package observer

import (
	"testing"
	"time"
)

func TestForgetKeepsRecentFramesAndTheLatestFrameOfASilentGuest(t *testing.T) {
	o, err := New(nil)
	if err != nil {
		t.Fatal(err)
	}
	at := func(s int) time.Time { return time.Unix(int64(s), 0) }
	o.add("silent", Sighting{At: at(0), Source: "host-a"})
	for s := range 1000 {
		o.add("busy", Sighting{At: at(s)})
		o.Forget(at(s - 9))
	}
	if got := o.Between("busy", at(0), at(1000)); len(got) != 10 || got[0].At != at(990) {
		t.Errorf("Between() has %d frames from %v on; want the last 10", len(got), got[0].At)
	}
	if got, ok := o.Last("silent"); !ok || got.Source != "host-a" {
		t.Errorf("Last(silent) = %+v, %v; want its only frame", got, ok)
	}
}
