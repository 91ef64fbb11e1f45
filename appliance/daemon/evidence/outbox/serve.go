package outbox

import (
	"encoding/json"
	"io"
	"slices"
	"time"

	"bumpless/appliance/frontend/feed"
)

const (
	// Limits of a batch.
	maxChanges    = 256
	maxAuditBytes = 1 << 20
	// readTimeout is the longest wait for an entry. The system log is examined at this interval.
	readTimeout = time.Second
	// requestPause bounds the CPU time that a faulty front end can take from the daemon.
	requestPause = 10 * time.Millisecond
)

// Subscription describes what a front end may read.
type Subscription struct {
	// Name is the name of the front end.
	Name string
	// Address identifies its receiver. A new receiver gets the standing alarms, the whole audit trail, and the system
	// log from now on.
	Address string
	// Logs adds the audit trail and the system log to the changes of alarms.
	Logs bool
}

// Serve answers the requests of a front end until conn fails, and returns that error.
func (o *Outbox) Serve(conn io.ReadWriter, s Subscription) error {
	logEnd := o.systemLog.end()
	o.mu.Lock()
	r := o.receivers[s.Name]
	if r == nil || r.Address != s.Address {
		r = &receiver{Address: s.Address, Joined: o.Alarms.Status().Last.Number, Confirmed: logEnd}
		o.receivers[s.Name] = r
	}
	read := r.Confirmed
	o.mu.Unlock()
	for responses := json.NewEncoder(conn); ; time.Sleep(requestPause) {
		request, err := feed.ReadRequest(conn)
		if err != nil {
			return err
		}
		p := request.Position
		p.Alarm, p.Audit = min(p.Alarm, read.Alarm), min(p.Audit, read.Audit)
		o.mu.Lock()
		switch request.Operation {
		case feed.Rewind:
			read = r.Confirmed
		case feed.Confirm:
			r.Confirmed = p
		}
		o.mu.Unlock()
		b := feed.Batch{End: read}
		if request.Operation == feed.Read {
			b = o.wait(s, r.Joined, read)
			read = b.End
		}
		if err := responses.Encode(b); err != nil {
			return err
		}
	}
}

// wait returns the batch after the position from. If there is none, it waits once for a change.
func (o *Outbox) wait(s Subscription, joined uint64, from feed.Position) feed.Batch {
	alarms := o.Alarms.Status().Changed
	var audit <-chan struct{}
	if s.Logs {
		audit = o.trail.Status().Changed
	}
	if b := o.batch(s, joined, from); b.End != from {
		return b
	}
	select {
	case <-alarms:
	case <-audit:
	case <-time.After(readTimeout):
	}
	return o.batch(s, joined, from)
}

func (o *Outbox) batch(s Subscription, joined uint64, from feed.Position) feed.Batch {
	b := feed.Batch{End: from}
	gap := func(stream feed.Stream, after, before uint64) {
		if after+1 < before {
			b.Gaps = append(b.Gaps, feed.Gap{Stream: stream, First: after + 1, Last: before - 1})
		}
	}
	// The standing alarms replace the changes that were deleted, or that are older than the receiver.
	standing, newest := o.standingChanges()
	kept := changesIn(o.Alarms.After(max(from.Alarm, joined)))
	standing = slices.DeleteFunc(standing, func(c feed.Change) bool { return len(kept) > 0 && c.Number >= kept[0].Number })
	for _, c := range append(standing, kept...) {
		if c.Number > b.End.Alarm && len(b.Alarms) < maxChanges {
			gap(feed.Alarms, max(b.End.Alarm, joined), c.Number)
			b.Alarms, b.End.Alarm = append(b.Alarms, c), c.Number
		}
	}
	if len(kept) == 0 && len(b.Alarms) < maxChanges {
		gap(feed.Alarms, max(b.End.Alarm, joined), newest.Number+1)
		b.End.Alarm = newest.Number
	}
	if !s.Logs {
		return b
	}
	size := 0
	for _, l := range o.trail.After(from.Audit) {
		if size += len(l.Text); size > maxAuditBytes {
			break
		}
		if l.Number > b.End.Audit { // a damaged file can repeat numbers
			gap(feed.Audit, b.End.Audit, l.Number)
			b.Audit, b.End.Audit = append(b.Audit, l), l.Number
		}
	}
	o.systemLog.read(&b)
	return b
}
