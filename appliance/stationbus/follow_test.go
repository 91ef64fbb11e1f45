package stationbus

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/config"
	"bumpless/appliance/host/input"
	"bumpless/iec61850/data"
	"bumpless/iec61850/goose"
	"bumpless/iec61850/sv"
	"bumpless/watchdog/deadline"
)

const ref = "MAIN2LD0/LLN0$GO$gcbTrip"

func bits(first, second byte) data.Value {
	return data.Value{Kind: data.BitString, Bytes: []byte{first, second}, Padding: 3}
}

func TestTheWorstQualityOfADataSetCounts(t *testing.T) {
	good := bits(0, 0)
	inside := func(d data.Value) data.Value {
		return data.Value{Kind: data.Structure, Elements: []data.Value{good, d}}
	}
	position := data.Value{Kind: data.BitString, Bytes: []byte{0x40}, Padding: 6} // Dbpos off
	for what, c := range map[string]struct {
		set  []data.Value
		want deadline.State
	}{
		"no quality":               {[]data.Value{{Kind: data.Boolean}, position}, ""},
		"good":                     {[]data.Value{good, good}, ""},
		"test":                     {[]data.Value{good, bits(0, 0x10)}, deadline.InTest},
		"invalid, then test":       {[]data.Value{bits(0x40, 0), bits(0, 0x10)}, deadline.InTest},
		"invalid, then good":       {[]data.Value{bits(0x40, 0), good}, deadline.Invalid},
		"questionable, structured": {[]data.Value{inside(bits(0xc0, 0)), good}, deadline.Invalid},
		"blocked by an operator":   {[]data.Value{bits(0, 0x08)}, deadline.Invalid},
	} {
		if got, reason := gooseQuality(c.set, nil); got != c.want || (reason == "") != (got == "") {
			t.Errorf("%s: gooseQuality() = %q, %q; want %q", what, got, reason, c.want)
		}
	}
}

// device simulates the publisher of a GOOSE stream.
type device struct {
	f  *followed
	at time.Duration
	goose.PDU
}

func newDevice(confRev *uint32) *device {
	e := expected{Expected: deadline.Expected{Kind: deadline.GOOSE, Ref: ref, MaxTime: time.Second}, confRev: confRev}
	return &device{f: follow(e, 0), PDU: goose.PDU{GocbRef: ref, TimeAllowedToLiveMs: 3000, StNum: 5, ConfRev: 3}}
}

// send publishes n frames at intervals of one second, and returns the stream's state.
func (p *device) send(n int) deadline.State {
	for range n {
		p.at += time.Second
		p.SqNum++
		p.f.receiveGOOSE(p.at, goose.Frame{PDU: p.PDU})
	}
	return p.f.Evaluate(p.at).State
}

func TestRealPublisherOverridesTestSet(t *testing.T) {
	p := newDevice(nil)
	if got := p.send(3); got != deadline.OnTime {
		t.Fatalf("real frames: %s", got)
	}
	p.Simulation = true
	if got := p.send(1); got == deadline.Simulated {
		t.Errorf("a test set begins beside the real publisher: %s", got)
	}
	if got := p.send(5); got != deadline.Simulated {
		t.Errorf("a test set alone: %s; want %s", got, deadline.Simulated)
	}
	p.Simulation = false
	if got := p.send(1); got != deadline.OnTime {
		t.Errorf("the real publisher again: %s; want %s", got, deadline.OnTime)
	}
}

func TestConfiguredConfRevIsEnforced(t *testing.T) {
	three := uint32(3)
	for _, c := range []struct {
		file *uint32
		want deadline.State
	}{{&three, deadline.Invalid}, {nil, deadline.OnTime}} {
		p := newDevice(c.file)
		if got := p.send(3); got != deadline.OnTime {
			t.Fatalf("confRev 3: %s", got)
		}
		p.ConfRev = 4
		if got := p.send(8); got != c.want {
			t.Errorf("confRev 4, the file has %v: %s; want %s", c.file, got, c.want)
		}
	}
}

func TestARestartedPublisherIsOnTimeAtOnce(t *testing.T) {
	p := newDevice(nil)
	p.send(10)
	p.StNum, p.SqNum, p.T = 1, 0, data.At(time.Unix(1000, 0), 0)
	if got := p.send(1); got != deadline.OnTime {
		t.Errorf("restarted: %s", got)
	}
	if r := p.f.Evaluate(p.at); r.Restarts != 1 {
		t.Errorf("%d restarts are counted; want 1", r.Restarts)
	}
}

func TestMissingSamplesAreCounted(t *testing.T) {
	f := follow(expected{Expected: deadline.Expected{Kind: deadline.SV, Ref: "MU01", RatePerS: 4000}}, 0)
	for i := range 4000 {
		if i < 100 || i >= 110 {
			f.receiveSV(time.Duration(i)*250*time.Microsecond, false, sv.ASDU{SvID: "MU01", SmpCnt: uint16(i)})
		}
	}
	if r := f.Evaluate(time.Second); r.State != deadline.Late || r.Missed != 10 {
		t.Errorf("Evaluate() = %s, %d missing; want late, 10", r.State, r.Missed)
	}
}

func TestExpandSCD(t *testing.T) {
	file := filepath.Join(t.TempDir(), "station.scd")
	err := os.WriteFile(file, []byte(`<SCL><Communication><SubNetwork name="n"><ConnectedAP iedName="MAIN2" apName="P">
		<GSE ldInst="LD0" cbName="gcbTrip"><Address><P type="MAC-Address">01-0C-CD-01-00-02</P></Address><MaxTime>1000</MaxTime></GSE>
		<SMV ldInst="LD0" cbName="sv"><Address><P type="MAC-Address">01-0C-CD-04-00-02</P></Address></SMV>
		</ConnectedAP></SubNetwork></Communication>
		<IED name="MAIN2"><AccessPoint name="P"><Server><LDevice inst="LD0"><LN0>
		<GSEControl name="gcbTrip" datSet="d" confRev="7"/><GSEControl name="spare"/><GSEControl name="unused" datSet="d"/>
		<SampledValueControl name="sv" datSet="d" smvID="MU01" smpRate="80"/></LN0></LDevice></Server></AccessPoint></IED></SCL>`), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	g, err := ExpandSCD(config.Guest{
		Name:    "main2",
		Streams: []config.Stream{{SCD: "station.scd", IED: "MAIN2", RatePerS: 4800}},
	}, input.Files{}, filepath.Dir(file))
	if err != nil {
		t.Fatal(err)
	}
	list, err := expect(g, false)
	if err != nil || len(list) != 2 {
		t.Fatalf("expect() = %+v, %v", list, err)
	}
	trip, samples := list[0], list[1]
	if trip.Ref != ref || trip.MaxTime != time.Second || *trip.confRev != 7 ||
		trip.address.String() != "01:0c:cd:01:00:02" || samples.Ref != "MU01" || samples.RatePerS != 4800 {
		t.Errorf("expect() = %+v, %+v", trip, samples)
	}
	site := config.Site{Guests: []config.Guest{{Name: "main2", Streams: []config.Stream{{SCD: file, IED: "MAIN3"}}}}}
	if _, err := ExpandSCD(site.Guests[0], input.Files{}, ""); err == nil ||
		!strings.Contains(err.Error(), `no IED "MAIN3"; it has MAIN2`) {
		t.Errorf("ExpandSCD() of an unknown IED = %v; want the IEDs of the file", err)
	}
	m := &listening{Monitor: NewMonitor(config.NewLive(site), "host-a", slog.New(slog.DiscardHandler))}
	if reason := m.Unable("g", []string{"main2"}); !strings.Contains(reason, "main2") ||
		!strings.Contains(reason, "not imported") {
		t.Errorf("Unable() of a partner with unknown streams = %q; want an objection", reason)
	}
	if reason := m.Unable("g", []string{"main1"}); reason != "" {
		t.Errorf("a partner without streams: %q; want no objection", reason)
	}
}
