package recorder

import (
	"context"
	"crypto/x509"
	"fmt"
	"io"
	"log/slog"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/api/rpc"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/cluster/loop"
	"bumpless/appliance/evidence"
	"bumpless/appliance/host/clock"
	"bumpless/appliance/identity/pki"
	"bumpless/appliance/stationbus"
	"bumpless/ha/agent"
	"bumpless/ha/replicated"
	"bumpless/migrate/link"
)

// hosts is a test site on the loopback interface. Each host has a recorder and an API server.
type hosts struct {
	t    *testing.T
	dir  string
	all  map[string]*Recorder
	port map[string]int
}

// backend wraps a recorder's Measure handler to add fake measurements.
type backend struct {
	r *Recorder
}

func (b backend) Measure(ctx context.Context, q api.MeasureRequest) (api.MeasureAnswer, error) {
	a, err := b.r.Measure(ctx, q)
	if b.r.Self != "witness" {
		return a, err
	}
	silence := 42.125 // in this test, only the witness receives frames
	for _, g := range q.Guests {
		a.Measured = append(a.Measured, evidence.Measurement{
			Host:          "witness",
			Guest:         g,
			Frames:        100,
			MinBlackoutMs: &silence,
			Instances:     1,
		})
	}
	b.r.reported.note(a.Measured)
	return a, err
}

func newHosts(t *testing.T) *hosts {
	t.Helper()
	h := &hosts{t: t, dir: t.TempDir(), all: map[string]*Recorder{}, port: map[string]int{}}
	ca, err := pki.Init(h.dir, "north")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"host-a", "host-b", "witness"} {
		if err := ca.Host(name, net.IPv4(127, 0, 0, 1)); err != nil {
			t.Fatal(err)
		}
		h.start(name)
	}
	return h
}

func (h *hosts) start(name string) {
	h.t.Helper()
	files := link.Files{
		Cert: filepath.Join(h.dir, name+".crt"),
		Key:  filepath.Join(h.dir, name+".key"),
		CA:   filepath.Join(h.dir, "ca.crt"),
	}
	tls, err := files.Load()
	if err != nil {
		h.t.Fatal(err)
	}
	log, site := slog.New(slog.NewTextHandler(io.Discard, nil)), config.Site{Site: "north"}
	r := &Recorder{Deps: Deps{
		Written: func(evidence.Record) {},
		Log:     log,
		Config:  config.NewLive(site),
		Self:    name,
		Loop: loop.New(agent.New(agent.Config{Self: name, Role: replicated.Server, Timing: agent.DefaultTiming()},
			clock.Now())),
		Peer: func(host string) *rpc.Client { return rpc.NewClient(host, []string{"127.0.0.1"}, h.port[host], tls) },
		Others: func() (list []string) {
			for other := range h.all {
				if other != name {
					list = append(list, other)
				}
			}
			return list
		},
		Facts:    func() evidence.Host { return evidence.Host{Name: name, Release: "1", Program: strings.Repeat("0", 64)} },
		Presence: stationbus.NewPresence(config.NewLive(site), name, log),
	}}
	if r.Store, err = evidence.Open(filepath.Join(h.dir, "records-"+name)); err == nil {
		r.Signer, err = evidence.LoadSigner(files.Cert, files.Key)
	}
	if err == nil {
		var authority *x509.CertPool
		authority, err = evidence.Authority(files.CA)
		r.Authority = func() *x509.CertPool { return authority }
	}
	if err != nil {
		h.t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		h.t.Fatal(err)
	}
	h.all[name], h.port[name] = r, l.Addr().(*net.TCPAddr).Port
	mux := api.NewMux(log)
	api.Handle(mux, api.PeerMeasure, api.IgnoreCaller(backend{r}.Measure))
	api.Handle(mux, api.PeerSignRecord, api.FromHost(r.Sign))
	api.Handle(mux, api.PeerStoreRecord, api.IgnoreCaller(r.Keep))
	api.Handle(mux, api.PeerRecordBacklog, api.IgnoreCaller(r.Backlog))
	api.Handle(mux, api.PeerMissedRecords, api.IgnoreCaller(r.Missed))
	server := rpc.NewServer(name, mux, log)
	go func() { _ = server.Serve(l, tls) }() // ends with the test
	h.t.Cleanup(func() { server.Close() })
}

func (h *hosts) write(by string) evidence.Record {
	h.t.Helper()
	r, err := h.all[by].Write(h.t.Context(), evidence.Draft{
		Guests:    []string{"g"},
		UnderTest: []string{"host-a", "host-b"},
		Record: evidence.Record{
			Kind:    evidence.Move,
			Text:    "guest g moves",
			EndedMs: time.Now().UnixMilli(),
			Limits:  evidence.WithinBudget("g", 300),
		},
	})
	if err != nil {
		h.t.Fatal(err)
	}
	return r
}

// If the host that writes a record was itself involved in the event, the host that measured the guest's blackout
// signs the record too. The record then reaches every host.
func TestRecordIsMeasuredSignedAndDistributed(t *testing.T) {
	h := newHosts(t)
	first, second := h.write("host-a"), h.write("host-a")
	if l := second.Limits[0]; l.By != "witness" || *l.Measured != 42.125 || second.Number != 2 ||
		first.Chain != second.Chain {
		t.Errorf("the second record is %s, its blackout %v by %s; want number 2, 42.125 ms by the witness", second.ID,
			l, l.By)
	}
	for name, r := range h.all {
		var list []evidence.Envelope
		for _, known := range r.Store.List() {
			e, err := r.Store.Get(known.ID)
			if err != nil {
				t.Fatal(err)
			}
			list = append(list, e)
		}
		report, err := evidence.Verify(list, r.Authority(), nil)
		if err != nil || !report.Sound() || len(report.Records) != 2 ||
			fmt.Sprint(report.Records[0].SignedBy) != "[host-a witness]" {
			t.Errorf("%s has %+v, %v; want both records, signed by host-a and the witness", name, report, err)
		}
	}
}

func TestHostSignsOnlyItsOwnMeasurements(t *testing.T) {
	h := newHosts(t)
	h.write("host-a")
	store := h.all["host-a"].Store
	forged := evidence.Record{
		Site:     "north",
		Writer:   "host-a",
		Kind:     evidence.Move,
		Measured: []evidence.Measurement{{Host: "witness", Guest: "g", Frames: 100, Instances: 1}},
	}
	ask := func(as string, r evidence.Record) (err error) {
		_, _ = store.Write(r, func(e evidence.Envelope) []evidence.Signature {
			_, err = api.PeerSignRecord.Call(t.Context(), h.all[as].Peer("witness"), e)
			return nil
		})
		return err
	}
	if err := ask("host-a", forged); err == nil || !strings.Contains(err.Error(), "has not made") {
		t.Errorf("Sign() of an invented measurement = %v; want a refusal", err)
	}
	forged.Measured = nil
	value := 3.0
	forged.Limits = evidence.WithinBudget("g", 300)
	forged = forged.Evaluate()
	forged.Limits[0].Result = evidence.Result{Measured: &value, By: "witness", Verdict: evidence.Passed}
	if err := ask("host-a", forged); err == nil || !strings.Contains(err.Error(), "do not give the result") {
		t.Errorf("Sign() of a limit with an invented measurement = %v; want a refusal", err)
	}
	forged = forged.Evaluate()
	forged.Verdict = evidence.Passed
	if err := ask("host-a", forged); err == nil || !strings.Contains(err.Error(), "states the verdict") {
		t.Errorf("Sign() of a false verdict = %v; want a refusal", err)
	}
	forged = forged.Evaluate()
	if err := ask("host-b", forged); err == nil ||
		!strings.Contains(err.Error(), "host-b may not request a signature") {
		t.Errorf("Sign() of another host's record = %v; want a refusal", err)
	}
	if err := ask("host-a", forged); err != nil {
		t.Errorf("Sign() = %v; want nil", err)
	}
}

// A host may reject some records, for example those signed under a previous CA. It must still get the later records
// instead of fetching the rejected ones forever.
func TestRejectedRecordsDoNotBlockLaterOnes(t *testing.T) {
	h, other := newHosts(t), newHosts(t)
	store := h.all["host-a"].Store
	write := func(by *Recorder, at int64) evidence.Envelope {
		e, err := store.Write(evidence.Record{Site: "north", Writer: by.Self, Kind: evidence.Move, EndedMs: at},
			func(e evidence.Envelope) []evidence.Signature {
				s, err := by.Signer.Sign(e)
				if err != nil {
					t.Fatal(err)
				}
				return []evidence.Signature{s}
			})
		if err != nil {
			t.Fatal(err)
		}
		return e
	}
	for i := range maxAtOnce {
		write(other.all["host-b"], int64(i+1))
	}
	last, err := write(h.all["host-a"], 1000).Record()
	if err != nil {
		t.Fatal(err)
	}
	witness := h.all["witness"]
	c := catcher{witness, map[string]int{}}
	for range 2 {
		c.ask(t.Context(), "host-a", false)
	}
	if list := witness.Store.List(); len(list) != 1 || list[0].ID != last.ID {
		t.Errorf("the witness has %d records; want %s alone", len(list), last.ID)
	}
}

// Each leader numbers its records in a hash chain. A host that was off when a new leader wrote its first records
// must fetch them, so that it does not export a chain whose start is missing.
func TestAHostFetchesTheRecordsBeforeAReceivedOne(t *testing.T) {
	h := newHosts(t)
	writer, returned := h.all["host-a"], h.all["witness"]
	var last evidence.Envelope
	for range 3 {
		var err error
		last, err = writer.Store.Write(evidence.Record{Site: "north", Writer: writer.Self, Kind: evidence.Move, EndedMs: 1},
			func(e evidence.Envelope) []evidence.Signature {
				s, err := writer.Signer.Sign(e)
				if err != nil {
					t.Fatal(err)
				}
				return []evidence.Signature{s}
			})
		if err != nil {
			t.Fatal(err)
		}
	}
	returned.gapFound = make(chan struct{}, 1)
	go returned.CatchUp(t.Context())
	if _, err := returned.Keep(t.Context(), last); err != nil {
		t.Fatal(err)
	}
	end := time.Now().Add(catchUpInterval * 3 / 4)
	for ; len(returned.Store.List()) < 3; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("the host has %d records; want 3", len(returned.Store.List()))
		}
	}
}

func TestOnlyFramesOfTheNewInstanceRestoreAGuest(t *testing.T) {
	const never = time.Hour
	for _, c := range []struct {
		name     string
		boot     time.Duration
		listened bool
		want     string
		after    time.Duration
	}{
		{"boots in 20 s", 20 * time.Second, true, evidence.OutcomeRestored, 20 * time.Second},
		{"never boots", never, true, "lost", time.Minute},
		{"no host listens", never, false, evidence.OutcomeRestarted, time.Minute},
	} {
		synctest.Test(t, func(t *testing.T) {
			dead := time.Now()
			got, _ := awaitRestored(t.Context(), dead, time.Minute, func(time.Duration) []evidence.Measurement {
				switch down := time.Since(dead); {
				case !c.listened:
					return []evidence.Measurement{{Problem: "it does not listen"}}
				case down < c.boot: // the period still contains the last frames of the old instance
					return []evidence.Measurement{{Frames: 50, LastFrameMs: float64(down.Milliseconds() + 1), Ongoing: true}}
				}
				return []evidence.Measurement{{Frames: 51, MinBlackoutMs: new(20000.0)}}
			})
			if got != c.want || time.Since(dead) != c.after {
				t.Errorf("%s: awaitRestored() = %q after %v; want %q after %v", c.name, got, time.Since(dead), c.want,
					c.after)
			}
		})
	}
}
