package snmp

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/gosnmp/gosnmp"

	"bumpless/appliance/frontend"
	"bumpless/appliance/frontend/feed"
	"bumpless/migrate/listener"
)

// Name is the name of the front end.
const Name = "snmp"

// Program is the front end's process. Its first file holds snmpEngineBoots in 4 bytes, big-endian. The second file is
// the connection of package feed; it exists only if there are trap receivers.
var Program = frontend.Program(Name, func(ctx context.Context, env frontend.Env[Settings]) error {
	var boots uint32
	if err := binary.Read(env.Files[0], binary.BigEndian, &boots); err != nil {
		return fmt.Errorf("read the engine's boot count: %w", err)
	}
	return run(ctx, env, boots, env.Files[len(env.Files)-1])
})

// run serves until the socket fails, or until the notifier ends. It uses changes only if there are trap receivers.
func run(ctx context.Context, env frontend.Env[Settings], boots uint32, changes io.ReadWriter) error {
	a := newAgent(env.Settings, boots, env.Views, env.Refused)
	ended := make(chan error, 2)
	go func() { ended <- a.serve(env.PacketConns[0].(*net.UDPConn)) }()
	if len(env.Settings.Receivers) > 0 {
		go func() { ended <- newNotifier(a, env).run(ctx, feed.NewClient(changes)) }()
	}
	return <-ended
}

// Settings are the settings of the front end.
type Settings struct {
	Site, Host, Contact string
	EngineID            []byte
	Users               []User
	Receivers           []Receiver
}

// Receiver is a destination of traps.
type Receiver struct {
	Address netip.AddrPort
	// User is the name of the user whose keys protect the traps.
	User string
}

// agent is the SNMP engine.
type agent struct {
	settings Settings
	users    map[string]*User
	boots    uint32
	started  time.Time
	views    *frontend.Views
	refused  func(listener.Refusals)
	refusals listener.Counter

	// Only the goroutine that answers requests uses these fields.
	faults [len(faultNames)]uint64
	guard  *reflectionGuard
	shown  frontend.Snapshot // the source of tree
	tree   tree
}

func newAgent(s Settings, boots uint32, views *frontend.Views, refused func(listener.Refusals)) *agent {
	a := &agent{
		settings: s, users: map[string]*User{}, boots: boots, started: time.Now(), views: views, refused: refused,
		guard: newReflectionGuard(),
	}
	for _, u := range s.Users {
		a.users[u.Name] = &u
	}
	return a
}

// serve answers requests until conn is closed.
func (a *agent) serve(conn *net.UDPConn) error {
	for buffer := make([]byte, maxMessage); ; { // a longer datagram is cut, and then fails to parse
		n, from, err := conn.ReadFromUDPAddrPort(buffer)
		if err != nil {
			return fmt.Errorf("receive a request: %w", err)
		}
		if answer := a.answer(buffer[:n], from.Addr()); answer != nil {
			_, _ = conn.WriteToUDPAddrPort(answer, from) // a manager repeats a request that gets no answer
		}
	}
}

// answer returns the message to send back, or nil.
func (a *agent) answer(message []byte, from netip.Addr) []byte {
	h, err := parseHeader(message)
	if err != nil {
		return nil // also SNMPv1 and SNMPv2c, which have no reports
	}
	var answer, digest []byte
	request, user, f := a.open(message, h)
	if f == 0 {
		answer, err = a.respond(request, user)
		digest = h.digest.Value
	} else {
		a.faults[f]++
		// The other two faults are steps of every discovery.
		if f != unknownEngine && f != notInTimeWindow {
			a.refusals.Add(net.UDPAddrFromAddrPort(netip.AddrPortFrom(from, 0)), errors.New(faultNames[f]), a.refused)
		}
		if h.flags&gosnmp.Reportable == 0 { // two engines must not exchange reports for ever
			return nil
		}
		answer, err = a.report(h, f, user)
	}
	if err != nil || !a.guard.allow(from, digest, len(message), len(answer)) {
		return nil
	}
	return answer
}

const (
	// maxBulkResponse keeps a response to get-bulk in one Ethernet frame, also inside a tunnel.
	maxBulkResponse = 1400
	// maxBulkBindings is more than fit into maxBulkResponse.
	maxBulkBindings = 100
)

// respond returns the response to an authentic request.
func (a *agent) respond(request *gosnmp.SnmpPacket, user *User) ([]byte, error) {
	if s := a.views.Current(); a.tree == nil || s.View != a.shown.View || s.Fresh != a.shown.Fresh {
		a.shown, a.tree = s, newTree(source{s, a})
	}
	t := a.tree
	if request.ContextName != "" {
		t = nil // only the default context has objects
	}
	p := gosnmp.SnmpPacket{
		MsgID: request.MsgID, MsgFlags: gosnmp.AuthPriv, ContextName: request.ContextName,
		PDUType: gosnmp.GetResponse, RequestID: request.RequestID,
	}
	limit := min(int(request.MsgMaxSize), maxMessage)
	each := func(answer func(name string) gosnmp.SnmpPDU) {
		for _, v := range request.Variables {
			p.Variables = append(p.Variables, answer(v.Name))
		}
	}
	switch request.PDUType {
	case gosnmp.GetRequest:
		each(t.get)
	case gosnmp.GetNextRequest:
		each(t.next)
	case gosnmp.GetBulkRequest:
		p.Variables, limit = t.bulk(request), min(limit, maxBulkResponse)
	case gosnmp.SetRequest:
		p.Error, p.ErrorIndex = gosnmp.NoAccess, uint8(min(len(request.Variables), 1))
		each(func(name string) gosnmp.SnmpPDU { return gosnmp.SnmpPDU{Name: name, Type: gosnmp.Null} })
	default:
		return nil, errors.New("the PDU is not a request")
	}
	for {
		answer, err := a.seal(p, user)
		switch n := len(p.Variables); {
		case err == nil && len(answer) <= limit || n == 0:
			return answer, err
		case err != nil: // the request names an OID that cannot be encoded
			p.Error, p.ErrorIndex, p.Variables = gosnmp.GenErr, 0, nil
		case request.PDUType == gosnmp.GetBulkRequest && n > 1:
			p.Variables = p.Variables[:max(1, n*limit/len(answer))]
		default:
			p.Error, p.ErrorIndex, p.Variables = gosnmp.TooBig, 0, nil
		}
	}
}

// bulk returns the bindings for a get-bulk request (RFC 3416, 4.2.3).
func (t tree) bulk(request *gosnmp.SnmpPacket) (result []gosnmp.SnmpPDU) {
	asked := request.Variables[:min(len(request.Variables), maxBulkBindings)]
	single := min(int(request.NonRepeaters), len(asked))
	for _, v := range asked[:single] {
		result = append(result, t.next(v.Name))
	}
	last := slices.Clone(asked[single:])
	for range request.MaxRepetitions {
		more := false
		for i := range last {
			last[i] = t.next(last[i].Name)
			more = more || last[i].Type != gosnmp.EndOfMibView
		}
		if result = append(result, last...); !more || len(result) >= maxBulkBindings {
			break
		}
	}
	return result
}
