package server_test

import (
	"bytes"
	"context"
	"encoding/hex"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"bumpless/iec61850/data"
	"bumpless/iec61850/mms/mmstest"
	"bumpless/iec61850/mms/server"
	"bumpless/iec61850/model"
)

const (
	urcb  = "LD0/LLN0$RP$U01"
	brcb  = "LD0/LLN0$BR$B01"
	drain = "LD0/GGIO1$CO$SPCSO1"
)

// state holds the values of the example model.
type state struct {
	ind     bool
	quality model.Quality
	count   int32
	text    string
	extra   int // further nodes
}

// model returns an IED with the data sets Two (Ind1 and IntIn1.stVal) and Many (40 texts).
func (s state) model() *model.Model {
	stamp := model.Stamp{Q: s.quality}
	many, texts := model.DataSet{Name: "Many"}, model.Node{Class: "GGIO", Inst: 2}
	for i := range 40 {
		name := fmt.Sprint("Txt", i)
		texts.Objects = append(texts.Objects, model.VSS(name, s.text, model.Stamp{}))
		many.Members = append(many.Members, model.Member{Node: "GGIO2", Object: name, FC: model.ST})
	}
	nodes := []model.Node{
		{Class: "LLN0", Objects: []model.Object{model.ENC("Mod", model.BehaviourKind, model.On, model.Stamp{})}},
		{Class: "GGIO", Inst: 1, Objects: []model.Object{
			model.SPS("Ind1", s.ind, stamp), model.INS("IntIn1", s.count, model.Stamp{}),
			model.SPC("SPCSO1", false, model.Stamp{}, 10*time.Second),
		}},
		texts,
	}
	for i := range s.extra {
		nodes = append(nodes, model.Node{Class: "GGIO", Inst: 3 + i, Objects: texts.Objects[:1]})
	}
	const triggers = model.DataChange | model.QualityChange | model.Integrity | model.Interrogation
	const options = model.OptSequenceNumber | model.OptReason | model.OptBufferOverflow | model.OptEntryID
	m, err := model.New(model.IED{Name: "LD", Vendor: "V", Product: "P", Revision: "1", Devices: []model.Device{{
		Inst: "0", Nodes: nodes,
		DataSets: []model.DataSet{many, {Name: "Two", Members: []model.Member{
			{Node: "GGIO1", Object: "Ind1", FC: model.ST},
			{Node: "GGIO1", Object: "IntIn1", FC: model.ST, Attribute: "stVal"},
		}}},
		Reports: []model.ReportControl{
			{Name: "U", Instances: 2, DataSet: "Two", ConfRev: 1, Options: options, Triggers: triggers},
			{Name: "B", Instances: 2, Buffered: true, DataSet: "Two", ConfRev: 1, Options: options, Triggers: triggers},
		},
		GOOSE: []model.GOOSEControl{{Name: "Out", DataSet: "Two"}},
	}}})
	if err != nil {
		panic(err)
	}
	return m
}

// controller passes commands to functions, which the test may replace.
type controller struct {
	mu       sync.Mutex
	check    func(context.Context) error
	operate  func(context.Context) error
	operated []server.Command
}

func (c *controller) Check(ctx context.Context, _ server.Command) error {
	if c.check == nil {
		return nil
	}
	return c.check(ctx)
}

func (c *controller) Operate(ctx context.Context, command server.Command) error {
	c.mu.Lock()
	c.operated = append(c.operated, command)
	c.mu.Unlock()
	if c.operate == nil {
		return nil
	}
	return c.operate(ctx)
}

// fixture is a server whose connections are pipes.
type fixture struct {
	*testing.T
	*server.Server
	state
	controller
	authenticate func(server.Client) error
}

// run runs a test with a new server, on a fake clock.
func run(t *testing.T, test func(*fixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{T: t, authenticate: func(server.Client) error { return nil }}
		f.Server = server.New(f.model(), server.Config{
			Controller: &f.controller, Authenticate: func(c server.Client) error { return f.authenticate(c) },
		})
		defer f.Close()
		test(f)
	})
}

func (f *fixture) update() { f.Update(f.model()) }

func (f *fixture) must(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

type addressed struct {
	net.Conn
	host byte
}

func (a addressed) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(192, 0, 2, a.host)} }

// dial connects from the address 192.0.2.host.
func (f *fixture) dial(host byte) net.Conn {
	near, far := net.Pipe()
	go f.ServeConn(addressed{far, host})
	synctest.Wait()
	return near
}

func (f *fixture) client(host byte) *mmstest.Client {
	f.Helper()
	c, err := mmstest.Associate(f.dial(host))
	f.must(err)
	return c
}

func (f *fixture) disconnect(c *mmstest.Client) {
	c.Close()
	synctest.Wait()
}

func (f *fixture) read(c *mmstest.Client, name string) data.Value {
	f.Helper()
	v, err := c.Read(name)
	f.must(err)
	return v
}

// lengths selects how build encodes BER lengths.
type lengths int

const (
	shortest lengths = iota
	padded
	indefinite
)

// build assembles bytes without the code under test. The text consists of hexadecimal bytes, 'strings', {BER contents}
// and [contents with a length of one byte]. A tag precedes its brace or string, which both get a length.
func build(text string, form lengths) []byte {
	out, rest := buildUntilClose(text, form)
	if rest != "" {
		panic("unbalanced: " + text)
	}
	return out
}

func buildUntilClose(text string, form lengths) (out []byte, rest string) {
	for text != "" && text[0] != '}' && text[0] != ']' {
		var inner []byte
		switch open := text[0]; open {
		case ' ', '\n', '\t':
			text = text[1:]
		case '\'':
			var s string
			s, text, _ = strings.Cut(text[1:], "'")
			out = appendContents(out, []byte(s), form)
		case '{', '[':
			inner, text = buildUntilClose(text[1:], form)
			if text = text[1:]; open == '{' {
				out = appendContents(out, inner, form)
			} else if len(inner) < 0xff {
				out = append(append(out, byte(len(inner))), inner...)
			} else {
				out = append(append(out, 0xff, byte(len(inner)>>8), byte(len(inner))), inner...)
			}
		default:
			b, err := hex.DecodeString(text[:2])
			if err != nil {
				panic(err)
			}
			out, text = append(out, b...), text[2:]
		}
	}
	return out, text
}

func appendContents(out, inner []byte, form lengths) []byte {
	switch n := len(inner); {
	case form == indefinite && out[len(out)-1]&0x20 != 0:
		return append(append(append(out, 0x80), inner...), 0, 0)
	case form == padded || n > 0xff:
		out = append(out, 0x82, byte(n>>8))
	case n > 0x7f:
		out = append(out, 0x81)
	}
	return append(append(out, byte(len(inner))), inner...)
}

func tpkt(tpdu []byte) []byte {
	return append([]byte{3, 0, byte((len(tpdu) + 4) >> 8), byte(len(tpdu) + 4)}, tpdu...)
}

// packet is the data of one write, in either direction.
type packet struct {
	fromClient bool
	data       []byte
}

// wire is a client that sends hand-built bytes, and records the exchange.
type wire struct {
	*fixture
	conn     net.Conn
	form     lengths
	tpduSize int
	context  string // of MMS
	packets  []packet
}

func (f *fixture) wire() *wire {
	return &wire{fixture: f, conn: f.dial(1), tpduSize: 8192, context: "03"}
}

// write does not wait for the server to read, as on TCP.
func (w *wire) write(b []byte) {
	w.packets = append(w.packets, packet{true, b})
	go w.conn.Write(b) // if it fails, the expected answer is missing
	synctest.Wait()
}

// message returns data TPDUs for a session message.
func (w *wire) message(text string) (out []byte) {
	rest := build(text, w.form)
	for ; len(rest) > w.tpduSize-3; rest = rest[w.tpduSize-3:] {
		out = append(out, tpkt(append([]byte{2, 0xf0, 0}, rest[:w.tpduSize-3]...))...)
	}
	return append(out, tpkt(append([]byte{2, 0xf0, 0x80}, rest...))...)
}

func (w *wire) envelope(pdu string) string {
	return "0100 0100 61{30{02{" + w.context + "} a0{" + pdu + "}}}"
}

func (w *wire) send(pdu string) { w.write(w.message(w.envelope(pdu))) }

func (w *wire) tpdu() []byte {
	w.Helper()
	w.must(w.conn.SetReadDeadline(time.Now().Add(time.Second)))
	header := make([]byte, 4)
	_, err := io.ReadFull(w.conn, header)
	w.must(err)
	tpdu := make([]byte, int(header[2])<<8|int(header[3])-4)
	_, err = io.ReadFull(w.conn, tpdu)
	w.must(err)
	if len(tpdu) > w.tpduSize {
		w.Fatalf("received a TPDU of %d bytes; want at most %d", len(tpdu), w.tpduSize)
	}
	w.packets = append(w.packets, packet{false, append(header, tpdu...)})
	return tpdu
}

func (w *wire) receive() (message []byte) {
	w.Helper()
	for {
		tpdu := w.tpdu()
		if message = append(message, tpdu[3:]...); tpdu[2] == 0x80 {
			return message
		}
	}
}

func (w *wire) equal(got []byte, want string) {
	w.Helper()
	if b := build(want, shortest); !bytes.Equal(got, b) {
		w.Fatalf("received\n%x\nwant\n%x\n%s", got, b, want)
	}
}

func (w *wire) expect(pdu string) {
	w.Helper()
	w.equal(w.receive(), w.envelope(pdu))
}

func (w *wire) expectClosed() {
	w.Helper()
	w.must(ignoreClosed(w.conn.SetReadDeadline(time.Now().Add(time.Second))))
	if _, err := w.conn.Read(make([]byte, 1)); err != io.EOF {
		w.Fatalf("Read() = %v; want that the server closes the connection", err)
	}
}

func ignoreClosed(err error) error {
	if err == io.ErrClosedPipe {
		return nil
	}
	return err
}

// Parts of a typical association.
const (
	connectTPDU  = "[e0 0000 0001 00 c0[0d] c2[0001] c1[0001]]"
	confirmTPDU  = "[d0 0001 0001 00 c0[0d] c2[0001] c1[0001]]"
	sessionTerms = "05[13[00] 16[02]] 14[0002]"
	contexts     = "a4{30{02{01} 06{52010001} 30{06{5101}}} 30{02{03} 06{28ca220201} 30{06{5101}}}}"
	accepted     = "30{80{00} 81{5101}}"
	contextName  = "a1{06{28ca220203}}"
	titles       = "a2{06{2901876701}} a3{02{0c}} a6{06{29018767}} a7{02{0c}}"
	initiate     = "a8{80{00fde8} 81{05} 82{05} 83{0a} a4{80{01} 81{05f100} 82{03ee1c00000408000079ef18}}}"
	initiated    = "a9{80{00fde8} 81{05} 82{05} 83{0a} a4{80{01} 81{05f100} 82{03ee08000000000000000118}}}"
	connectSPDU  = "0d[" + sessionTerms + " 33[0001] 34[0001] c1[31{a0{80{01}} a2{81{00000001} 82{00000001} " + contexts +
		" 61{30{02{01} a0{60{" + contextName + titles + " be{28{02{03} a0{" + initiate + "}}}}}}}}}]]"
	acceptSPDU = "0e[" + sessionTerms + " 34[0001] c1[31{a0{80{01}} a2{83{00000001} a5{" + accepted + accepted + "}" +
		" 61{30{02{01} a0{61{" + contextName + " a2{02{00}} a3{a1{02{00}}} be{28{02{03} a0{" + initiated + "}}}}}}}}}]]"
	abortSPDU = "19[11[03] c1[a0{61{30{02{01} a0{64{80{00}}}}}}]]"
)

// associate opens the typical association, after it has replaced the pairs of texts in both requests and answers.
func (w *wire) associate(replacements ...string) *wire {
	w.Helper()
	r := strings.NewReplacer(replacements...)
	w.connect(r)
	w.equal(w.receive(), r.Replace(acceptSPDU))
	return w
}

func (w *wire) connect(r *strings.Replacer) {
	w.Helper()
	w.write(tpkt(build(r.Replace(connectTPDU), shortest)))
	w.equal(w.tpdu(), r.Replace(confirmTPDU))
	w.write(w.message(r.Replace(connectSPDU)))
}

func name(item string) string { return "a1{1a'LD0' 1a'" + item + "'}" }

func list(items ...string) string {
	out := "a0{"
	for _, item := range items {
		out += "30{a0{" + name(item) + "}}"
	}
	return out + "}"
}

func request(service string) string  { return "a0{02{07} " + service + "}" }
func response(service string) string { return "a1{02{07} " + service + "}" }
func failure(class string) string    { return "a2{80{07} a2{a0{" + class + "}}}" }
func read(access string) string      { return request("a4{a1{" + access + "}}") }
func results(values string) string   { return response("a4{a1{" + values + "}}") }

func write(values string, items ...string) string {
	return request("a5{" + list(items...) + " a0{" + values + "}}")
}
