package migrator

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"bumpless/migrate/digest"
	"bumpless/migrate/link"
	"bumpless/migrate/memory/memorytest"
	"bumpless/migrate/migratorapi"
	"bumpless/migrate/stream"
)

// peer is a fake source whose frames the test writes one by one.
type peer struct {
	t      *testing.T
	dst    *fakeQEMU
	conn   link.Conn
	reader *link.Reader
	result chan migratorapi.Result
}

func newPeer(t *testing.T) *peer {
	t.Helper()
	p, _ := newPeers(t, newBench(t), 1)
	return p
}

// hello is the wire format of a HELLO frame.
type hello struct {
	Version    int    `json:"version"`
	Move       string `json:"move"`
	Guest      string `json:"guest"`
	Connection int    `json:"connection"`
	Total      int    `json:"connections"`
	Key        []byte `json:"key,omitempty"`
	Standby    bool   `json:"standby,omitempty"`
}

func sendHello(c link.Conn, h hello) error {
	body, err := json.Marshal(h)
	if err != nil {
		return err
	}
	return link.Write(c, link.Frame{Type: link.Hello, Body: body})
}

// greet answers the source's HELLO message, claiming to be the destination of the given move. Errors show up in the
// source's result.
func (h *host) greet(move string) {
	_ = sendHello(h.conn, hello{Version: link.Version, Move: move, Guest: "g", Total: 1})
}

// newPeers connects a fake source with the given number of connections. The returned peer uses the first connection.
func newPeers(t *testing.T, b *bench, connections int) (*peer, []link.Conn) {
	t.Helper()
	p := &peer{t: t, dst: b.dst, result: make(chan migratorapi.Result, 1)}
	b.destination.RAMBytes = 1 << 30
	b.dst.run()
	addresses := make(chan []string, 1)
	ctx, cancel := context.WithCancel(context.Background())
	t.Cleanup(cancel)
	go func() {
		r, err := runDestination(ctx, b.destination, func(e migratorapi.Event) {
			if len(e.Addresses) > 0 {
				addresses <- e.Addresses
			}
		})
		p.result <- ended(r, err)
	}()
	config, err := b.source.TLS.Load()
	must(t, err)
	address := (<-addresses)[0]
	var conns []link.Conn
	for i := range connections {
		raw, err := net.Dial("tcp", address)
		must(t, err)
		t.Cleanup(func() { raw.Close() })
		must(t, raw.SetDeadline(time.Now().Add(20*time.Second)))
		c, err := link.Client(raw.(*net.TCPConn), config, "dst", new(link.Meter))
		must(t, err)
		must(t, c.Handshake())
		h := hello{Version: link.Version, Move: "m", Guest: "g", Connection: i, Total: connections}
		if i == 0 {
			h.Key, h.Standby = make([]byte, 16), b.source.Standby
		}
		must(t, sendHello(c, h))
		conns = append(conns, c)
	}
	p.conn, p.reader = conns[0], link.NewReader(conns[0])
	answer, err := p.reader.Read()
	if err != nil || answer.Type != link.Hello {
		t.Fatalf("%v, %v; want HELLO", answer.Type, err)
	}
	return p, conns
}

var configFrame = link.Frame{Type: link.Config, Body: []byte(memorytest.ConfigItem)}

func startFrame(size uint64) link.Frame {
	return link.Frame{Type: link.RAMStart, Body: memorytest.StartItem(size)}
}

func pagesFrame(pages ...link.Page) link.Frame {
	return link.Frame{Type: link.Pages, Count: uint16(len(pages)), Body: link.AppendPages(nil, pages)}
}

// digestOf returns the DIGEST frame for the given pages, each of which must be the final content at its address.
func digestOf(t *testing.T, pages ...link.Page) link.Frame {
	t.Helper()
	h, err := digest.NewHasher(make([]byte, 16))
	must(t, err)
	var d digest.Sum
	for _, p := range pages {
		d.Replace(digest.Tag{}, h.Tag(int(p.Block), uint64(p.Index), p.Data))
	}
	return link.Frame{Type: link.Digest, Body: d.Bytes()}
}

func TestStandbyDestinationRejectsShortcuts(t *testing.T) {
	tail, commit, move := link.Frame{Type: link.Tail}, link.Frame{Type: link.Commit}, link.Frame{Type: link.Move}
	for want, frames := range map[string][]link.Frame{
		"a TAIL frame from a standby":                 {tail},
		"a COMMIT frame from a standby":               {commit},
		"a COMMIT frame instead of the expected TAIL": {move, commit},
		"not a standby":                               {move, move},
	} {
		p, _ := newPeers(t, newStandby(t).bench, 1)
		for _, f := range append([]link.Frame{configFrame, startFrame(64 * stream.PageSize)}, frames...) {
			must(t, link.Write(p.conn, f))
		}
		r := <-p.result
		if status, _ := p.dst.is(); status == "running" || !strings.Contains(r.Reason, want) {
			t.Errorf("%s %q, QEMU %s; want a failure with %q", r.Outcome, r.Reason, status, want)
		}
	}
}

func TestDestinationRejectsBadFrames(t *testing.T) {
	const size = 64 * stream.PageSize
	page := link.Page{Index: 3, Version: 1, Data: pageOf(7)}
	older := link.Page{Index: 3, Version: 1, Data: pageOf(6)}
	newer := link.Page{Index: 3, Version: 2, Data: pageOf(7)}
	barrier := link.Frame{Type: link.Barrier, Body: make([]byte, 4)}
	tail := link.Frame{Type: link.Tail, Body: []byte("device state\x00\x06\x00\x00\x00\x02{}")}
	commit := link.Frame{Type: link.Commit}
	good := digestOf(t, page)
	wrong := link.Frame{Type: link.Digest, Body: bytes.Repeat([]byte{1}, 16)}
	damaged := pagesFrame(page)
	damaged.Body = damaged.Body[:len(damaged.Body)-1]
	for _, c := range []struct {
		name   string
		frames []link.Frame
		want   string // expected failure reason; "" if the guest must run
	}{
		{"all is well", []link.Frame{configFrame, startFrame(size), pagesFrame(page), barrier, tail, good, commit}, ""},
		{"the newest version counts", []link.Frame{configFrame, startFrame(size), pagesFrame(newer), pagesFrame(older),
			barrier, tail, good, commit}, ""},
		{"another digest", []link.Frame{configFrame, startFrame(size), pagesFrame(page), barrier, tail, wrong, commit},
			"the digests differ"},
		{"a page is missing", []link.Frame{configFrame, startFrame(size), barrier, tail, good, commit},
			"the digests differ"},
		{"a page outside RAM", []link.Frame{configFrame, startFrame(size),
			pagesFrame(link.Page{Kind: link.Zero, Index: 64, Version: 1})}, "outside the guest's RAM"},
		{"a block that is not there", []link.Frame{configFrame, startFrame(size),
			pagesFrame(link.Page{Kind: link.Zero, Block: 1, Version: 1})}, "outside the guest's RAM"},
		{"a damaged batch", []link.Frame{configFrame, startFrame(size), damaged}, "truncated"},
		{"more RAM than the guest has", []link.Frame{configFrame, startFrame(2 << 30)}, "1024 MiB are allowed"},
		{"16 TiB", []link.Frame{configFrame, startFrame(1 << 44)}, "1024 MiB are allowed"},
		{"RAM-START twice", []link.Frame{configFrame, startFrame(size), startFrame(size)}, "second RAM-START"},
		{"RAM-START that is none", []link.Frame{configFrame, {Type: link.RAMStart, Body: []byte{8, 0, 1, 0, 0}}},
			"not a RAM START"},
		{"BARRIER twice", []link.Frame{configFrame, startFrame(size), barrier, barrier}, "second BARRIER"},
		{"COMMIT first", []link.Frame{configFrame, startFrame(size), commit}, "a COMMIT frame instead of the expected TAIL"},
		{"COMMIT instead of a digest", []link.Frame{configFrame, startFrame(size), barrier, tail, commit},
			"a COMMIT frame instead of the expected DIGEST"},
		{"MOVE without a standby", []link.Frame{configFrame, {Type: link.Move}}, "not a standby"},
		{"a frame of the destination", []link.Frame{configFrame, {Type: link.Ready}}, "unexpected READY"},
		{"the source gives up", []link.Frame{configFrame, startFrame(size), {Type: link.Abort, Body: []byte("tired")}},
			"gave up: tired"},
		{"too many frames", []link.Frame{configFrame, startFrame(size), tail, tail, tail, tail, tail, tail, tail}, ""},
	} {
		p := newPeer(t)
		for _, f := range c.frames {
			if err := link.Write(p.conn, f); err != nil {
				break // the destination has closed the connection; its result has the reason
			}
			if f.Type == link.Digest && c.want == "" {
				if f, err := p.reader.Read(); err != nil || f.Type != link.Ready || !bytes.Equal(f.Body, good.Body) {
					t.Fatalf("%s: %v, %v; want READY with the digest", c.name, f.Type, err)
				}
			}
		}
		_ = p.conn.CloseWrite() // it may have hung up
		_, _ = io.Copy(io.Discard, p.conn)
		p.conn.Cut()
		r := <-p.result
		runs := c.want == "" && c.name != "too many frames"
		if status, _ := p.dst.is(); (status == "running") != runs || (r.Outcome == migratorapi.Moved) != runs ||
			!strings.Contains(r.Reason, c.want) {
			t.Errorf("%s: %s %q, QEMU %s; want runs=%v %q", c.name, r.Outcome, r.Reason, status, runs, c.want)
		}
	}
}

// host is a fake destination whose frames the test writes one by one.
type host struct {
	conn   link.Conn
	reader *link.Reader
}

// until reads frames until one has the type want. It returns false if the source closes the connection first.
func (h *host) until(want link.Type) (link.Frame, bool) {
	for {
		f, err := h.reader.Read()
		if err != nil || f.Type == want {
			return f, err == nil
		}
	}
}

// playDestination runs a real source against a fake destination that play controls.
func playDestination(t *testing.T, play func(h *host)) (*bench, migratorapi.Result) {
	t.Helper()
	b := newBench(t)
	b.source.BudgetMs = 1000
	return b, b.playDestination(play)
}

func (b *bench) playDestination(play func(h *host)) migratorapi.Result {
	t := b.t
	t.Helper()
	b.src.run()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer l.Close()
	b.source.Addresses, b.source.Connections = []string{l.Addr().String()}, 1
	config, err := b.destination.TLS.Load()
	must(t, err)
	played := make(chan struct{})
	go func() {
		defer close(played)
		raw, err := l.Accept()
		if err != nil {
			return
		}
		defer raw.Close()
		c, err := link.Server(raw.(*net.TCPConn), config, "src", new(link.Meter))
		if err != nil || c.SetDeadline(time.Now().Add(20*time.Second)) != nil {
			return
		}
		h := &host{conn: c, reader: link.NewReader(c)}
		if f, err := h.reader.Read(); err == nil && f.Type == link.Hello {
			play(h)
		}
	}()
	r, err := runSource(context.Background(), b.source, b.daemon())
	must(t, err)
	<-played
	return r
}

func TestSourceSurvivesBadDestination(t *testing.T) {
	greet := func(h *host) { h.greet("m") }
	send := func(h *host, f link.Frame) { _ = link.Write(h.conn, f) }
	for _, c := range []struct {
		name    string
		play    func(h *host)
		outcome migratorapi.Outcome
		why     string
	}{
		{"hangs up", func(h *host) {}, migratorapi.Failed, "HELLO"},
		{"another move", func(h *host) { h.greet("x") }, migratorapi.Failed, `move "x"`},
		{"refuses", func(h *host) { send(h, link.Frame{Type: link.Abort, Body: []byte("full")}) }, migratorapi.Failed,
			"refuses: full"},
		{"READY before anything", func(h *host) { greet(h); send(h, link.Frame{Type: link.Ready}); h.until(0) },
			migratorapi.Failed, "unexpected READY"},
		{"floods", func(h *host) {
			greet(h)
			for range 1000 {
				send(h, link.Frame{Type: link.Pong})
			}
			h.until(0)
		}, migratorapi.Failed, "unexpected PONG"},
		{"another digest", func(h *host) {
			greet(h)
			h.until(link.Digest)
			send(h, link.Frame{Type: link.Ready, Body: make([]byte, 16)})
			h.until(0)
		}, migratorapi.RolledBack, "the digests differ"},
		{"no digest", func(h *host) {
			greet(h)
			h.until(link.Digest)
			send(h,
				link.Frame{Type: link.Ready})
			h.until(0)
		}, migratorapi.RolledBack, "the digests differ"},
		{"RUNNING instead of READY", func(h *host) {
			greet(h)
			h.until(link.Digest)
			send(h,
				link.Frame{Type: link.Running})
			h.until(0)
		}, migratorapi.RolledBack, "unexpected RUNNING"},
		{"silence", func(h *host) { greet(h); h.until(0) }, migratorapi.RolledBack,
			"the deadline passed while waiting for READY: the budget of 1000 ms less the margin of 50 ms is over"},
		{"hangs up in the stop", func(h *host) { greet(h); h.until(link.Tail) }, migratorapi.RolledBack, ""},
		{"no answer to COMMIT", func(h *host) {
			greet(h)
			f, _ := h.until(link.Digest)
			send(h, link.Frame{Type: link.Ready, Body: f.Body})
			h.until(link.Commit)
		}, migratorapi.InDoubt, "RUNNING did not come"},
		{"gives up after COMMIT", func(h *host) {
			greet(h)
			f, _ := h.until(link.Digest)
			send(h, link.Frame{Type: link.Ready, Body: f.Body})
			h.until(link.Commit)
			send(h, link.Frame{Type: link.Abort, Body: []byte("locked")})
		}, migratorapi.InDoubt, "gave up: locked"},
	} {
		b, r := playDestination(t, c.play)
		if r.Outcome != c.outcome || !strings.Contains(r.Reason, c.why) ||
			b.committed() != (c.outcome == migratorapi.InDoubt) {
			t.Errorf("%s: %s %q, committed %v; want %s because of %q", c.name, r.Outcome, r.Reason, b.committed(),
				c.outcome, c.why)
		}
		if strings.Contains(r.Reason, "context deadline exceeded") {
			t.Errorf("%s: because of %q; want the limit that was reached", c.name, r.Reason)
		}
		if status, _ := b.src.is(); (status == "running") != (c.outcome != migratorapi.InDoubt) {
			t.Errorf("%s: the source's guest is %s after %s", c.name, status, r.Outcome)
		}
	}
}

// If the destination's QEMU stops reading, the goroutine of one connection blocks while it holds the lock that all
// connections share. The destination must still exit when the source aborts.
func TestAbortWithBlockedDestination(t *testing.T) {
	b := newBench(t)
	over := make(chan struct{})
	t.Cleanup(func() { close(over) })
	b.dst.read = func(*fakeQEMU, *os.File) { <-over }
	p, conns := newPeers(t, b, 2)
	must(t, link.Write(p.conn, configFrame))
	must(t, link.Write(p.conn, startFrame(1024*stream.PageSize)))
	go func() {
		for at := range uint32(1024) { // 4 MiB do not fit into a pipe
			if link.Write(conns[1], pagesFrame(link.Page{Index: at, Version: 1, Data: pageOf(7)})) != nil {
				return // the destination has closed the connection
			}
		}
	}()
	time.Sleep(300 * time.Millisecond) // until the pipe is full
	must(t, link.Write(p.conn, link.Frame{Type: link.Abort, Body: []byte("tired")}))
	select {
	case r := <-p.result:
		if r.Outcome != migratorapi.Failed || !strings.Contains(r.Reason, "gave up: tired") {
			t.Errorf("%+v; want failed, since the source gave up", r)
		}
	case <-time.After(5 * time.Second):
		t.Error("the destination has not exited after 5 s")
	}
}
