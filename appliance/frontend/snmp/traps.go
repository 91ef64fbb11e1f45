package snmp

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/gosnmp/gosnmp"

	"bumpless/appliance/api"
	"bumpless/appliance/frontend"
	"bumpless/appliance/frontend/feed"
)

const (
	heartbeatInterval = time.Minute
	// refusalWait is how long the sender waits after each trap for the ICMP message of a closed port. It also keeps a
	// burst of alarms from overflowing the receiver's socket.
	refusalWait = 20 * time.Millisecond
	// retryInterval is longer than the interval to which Linux limits its ICMP messages.
	retryInterval = 2 * time.Second
	// maxQueued is the number of traps that wait for one receiver.
	maxQueued = 4096
)

// trap is a notification that waits to be sent.
type trap struct {
	*notification
	change change
	alarm  api.Alarm
}

// changeFeed is the part of a feed.Client that the notifier uses.
type changeFeed interface {
	Read() (feed.Batch, error)
	Confirm(feed.Position) error
}

// notifier sends the traps. The daemon keeps each change of an alarm on disk until every receiver was sent the change,
// so a restart repeats traps and loses none.
type notifier struct {
	*agent
	receivers []*receiver
	dial      func(Receiver) (net.Conn, error)
	report    func(problem string)
	tested    func(frontend.Test)
}

// receiver is the state of one Receiver.
type receiver struct {
	Receiver
	queue []trap
	// heartbeatDue is true if a heartbeat follows the queue.
	heartbeatDue bool
	// err is the error of the last trap. The next attempt waits until retryAt.
	err     error
	retryAt time.Time
}

func newNotifier(a *agent, env frontend.Env[Settings]) *notifier {
	n := &notifier{agent: a, report: env.Report, tested: env.Tested}
	// Receivers identify a host by its address, so traps come from the address on which the agent listens.
	local := &net.UDPAddr{IP: env.PacketConns[0].LocalAddr().(*net.UDPAddr).IP}
	n.dial = func(r Receiver) (net.Conn, error) {
		return net.DialUDP("udp", local, net.UDPAddrFromAddrPort(r.Address))
	}
	n.add(a.settings.Receivers...)
	return n
}

func (n *notifier) add(receivers ...Receiver) {
	for _, r := range receivers {
		n.receivers = append(n.receivers, &receiver{Receiver: r, queue: []trap{{notification: coldStart}}})
	}
}

// run sends traps until ctx ends or the daemon closes the feed.
func (n *notifier) run(ctx context.Context, changes changeFeed) error {
	// The feed has its own goroutine, because heartbeats must go on while the daemon hangs.
	batches, allSent, failed := make(chan feed.Batch), make(chan bool, 1), make(chan error, 1)
	go func() { failed <- follow(ctx, changes, batches, allSent) }()
	poll := time.NewTicker(time.Second)
	defer poll.Stop()
	var last uint64 // the number of the newest change
	var beatAt time.Time
	started := false // a heartbeat needs last
	for wasFresh, reported := false, ""; ; {
		received := false
		select {
		case b := <-batches:
			n.enqueue(b)
			last, received, started = b.End.Alarm, true, true
		case <-poll.C:
		case err := <-failed:
			return err
		case <-ctx.Done():
			return nil
		}
		s := n.views.Current()
		beat := started && (s.Fresh != wasFresh || time.Since(beatAt) >= heartbeatInterval)
		if wasFresh = s.Fresh; beat {
			beatAt = time.Now()
		}
		var problems []string
		for _, r := range n.receivers {
			r.heartbeatDue = r.heartbeatDue || beat
			if n.flush(r, last); r.err != nil {
				problems = append(problems, fmt.Sprintf("cannot send traps to %s: %v", r.Address, r.err))
			}
		}
		if problem := strings.Join(problems, "; "); problem != reported {
			n.report(problem)
			reported = problem
		}
		if received {
			allSent <- !slices.ContainsFunc(n.receivers, func(r *receiver) bool { return len(r.queue) > 0 })
		}
	}
}

// follow passes each batch of the feed to batches, and confirms it if allSent then yields true.
func follow(ctx context.Context, changes changeFeed, batches chan<- feed.Batch, allSent <-chan bool) error {
	for confirmed := (feed.Position{}); ; {
		b, err := changes.Read()
		if err != nil {
			return err
		}
		select {
		case batches <- b:
		case <-ctx.Done():
			return nil
		}
		if <-allSent && b.End != confirmed {
			if err := changes.Confirm(b.End); err != nil {
				return err
			}
			confirmed = b.End
		}
	}
}

func (n *notifier) enqueue(b feed.Batch) {
	var traps []trap
	if len(b.Gaps) > 0 {
		traps = append(traps, trap{notification: changesLost, change: change{number: b.Gaps[len(b.Gaps)-1].Last}})
	}
	for _, c := range b.Alarms {
		t := trap{alarmHandled, change{c.Number, c.AtMs}, c.Alarm}
		switch c.State {
		case feed.Raised:
			t.notification = alarmRaised
		case feed.Cleared:
			t.notification = alarmCleared
		}
		traps = append(traps, t)
	}
	for _, r := range n.receivers {
		r.queue = append(r.queue, traps...)
		if excess := len(r.queue) - maxQueued; excess > 0 {
			r.queue = r.queue[excess:]
			r.queue[0] = trap{notification: changesLost, change: r.queue[0].change}
		}
	}
}

// flush sends the receiver's waiting traps until one fails. last is the number of the newest change.
func (n *notifier) flush(r *receiver, last uint64) {
	if len(r.queue) == 0 && !r.heartbeatDue || time.Now().Before(r.retryAt) {
		return
	}
	if r.err = n.sendWaiting(r, last); r.err != nil {
		r.retryAt = time.Now().Add(retryInterval)
		if detailed := new(net.OpError); errors.As(r.err, &detailed) {
			r.err = detailed.Err // without the local port, which would change the alarm's text at each attempt
		}
	}
}

func (n *notifier) sendWaiting(r *receiver, last uint64) error {
	conn, err := n.dial(r.Receiver)
	if err != nil {
		return err
	}
	defer conn.Close()
	// A long queue is sent in parts, so that the other receivers wait for at most a second.
	for range time.Second / refusalWait {
		if len(r.queue) == 0 {
			break
		}
		t := r.queue[0]
		if err := n.send(conn, t, r.User); err != nil {
			return err
		}
		if r.queue = r.queue[1:]; t.notification == alarmRaised && t.alarm.ID == api.AlarmTest {
			n.tested(frontend.Test{Subject: t.alarm.Subject, State: api.ChannelSent})
		}
	}
	if len(r.queue) == 0 && r.heartbeatDue {
		err = n.send(conn, trap{notification: heartbeat, change: change{number: last}}, r.User)
		r.heartbeatDue = err != nil
	}
	return err
}

// send sends one trap. It returns an error if the network reports within refusalWait that the trap has not arrived.
func (n *notifier) send(conn net.Conn, t trap, user string) error {
	id := uint32(rand.Int32())
	message, err := n.seal(gosnmp.SnmpPacket{
		MsgID: id, RequestID: id, MsgFlags: gosnmp.AuthPriv, PDUType: gosnmp.SNMPv2Trap, Variables: n.bindings(t),
	}, n.users[user])
	if err == nil {
		_, err = conn.Write(message)
	}
	if err == nil {
		err = conn.SetReadDeadline(time.Now().Add(refusalWait))
	}
	if err == nil {
		_, err = conn.Read(make([]byte, 1))
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return nil
	}
	return err
}

// bindings returns the variables of a trap (RFC 3416, 4.2.6).
func (n *notifier) bindings(t trap) []gosnmp.SnmpPDU {
	s := source{n.views.Current(), n.agent}
	list := []gosnmp.SnmpPDU{
		{Name: systemGroup.oid.child(3, 0).String(), Type: gosnmp.TimeTicks, Value: uint32(n.upTime())},
		{Name: trapOID.String(), Type: gosnmp.ObjectIdentifier, Value: t.oid.String()},
	}
	rows := map[*group]row{
		siteGroup: {oid{0}, s}, changeGroup: {oid{0}, t.change}, alarmTable: {oid{alarmIndex(t.alarm)}, t.alarm},
	}
	for _, name := range t.objects {
		for g, r := range rows {
			if i := slices.IndexFunc(g.columns, func(c column) bool { return g.name+c.name == name }); i >= 0 {
				// The objects of an alarm describe the time of the change, whatever the age of the view.
				b, _ := g.instance(i, r, s.Fresh || g != siteGroup).binding() // each of these objects always has a value
				list = append(list, b)
			}
		}
	}
	return list
}
