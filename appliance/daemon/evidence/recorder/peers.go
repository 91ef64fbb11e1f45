package recorder

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"sync"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/evidence"
	"bumpless/ha/replicated"
)

// reportedSet holds the measurements that this host has recently reported. The host refuses to sign a record
// that attributes any other measurements to it.
type reportedSet struct {
	mu   sync.Mutex
	list []evidence.Measurement
}

// maxReported is the number of measurements remembered, enough for several queries about all guests of a site.
const maxReported = 1024

func (g *reportedSet) note(list []evidence.Measurement) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.list = append(g.list, list...)
	g.list = slices.Clone(g.list[max(0, len(g.list)-maxReported):])
}

func (g *reportedSet) has(m evidence.Measurement) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.ContainsFunc(g.list, func(x evidence.Measurement) bool { return reflect.DeepEqual(x, m) })
}

// Measure handles api.PeerMeasure.
func (r *Recorder) Measure(_ context.Context, q api.MeasureRequest) (api.MeasureAnswer, error) {
	if len(q.Guests) > replicated.MaxGuests {
		return api.MeasureAnswer{}, api.Refusef("malformed", "the request names too many guests")
	}
	a := api.MeasureAnswer{
		Host: r.Facts(),
		Measured: r.Presence.Since(time.Duration(q.AgoMs)*time.Millisecond, time.Duration(q.EndedAgoMs)*time.Millisecond,
			q.Guests),
	}
	r.reported.note(a.Measured)
	return a, nil
}

// Sign handles another host's request to co-sign a record (api.PeerSignRecord). The signature certifies that the
// record belongs to this site, was written by the caller, contains this host's measurements unchanged, and has a
// verdict that follows from the measurements and agrees with the records that it refers to.
func (r *Recorder) Sign(_ context.Context, host string, e evidence.Envelope) (evidence.Signature, error) {
	rec, err := e.Record()
	refuse := func(format string, args ...any) (evidence.Signature, error) {
		return evidence.Signature{}, api.Refusef("malformed", format, args...)
	}
	switch {
	case err != nil:
		return refuse("%v", err)
	case r.Signer == nil:
		return refuse("host %s has no key to sign records with", r.Self)
	case rec.Writer != host || rec.Site != r.Config.Current().Site.Site:
		return refuse("record %s of site %.80q was written by %s, so host %s may not request a signature for it",
			rec.ID, rec.Site, rec.Writer, host)
	}
	for _, m := range rec.Measured {
		if m.Host == r.Self && !r.reported.has(m) {
			return refuse("record %s has a measurement of guest %s that host %s has not made", rec.ID, m.Guest, r.Self)
		}
	}
	if problem := cmp.Or(rec.Contradiction(), rec.Misquotation(r.stored)); problem != "" {
		return refuse("record %s is invalid: %s", rec.ID, problem)
	}
	return r.Signer.Sign(e)
}

// stored returns the record with the given ID, if this host has it.
func (r *Recorder) stored(id string) (evidence.Envelope, bool) {
	e, err := r.Store.Get(id)
	return e, err == nil
}

// Keep handles api.PeerStoreRecord.
func (r *Recorder) Keep(_ context.Context, e evidence.Envelope) (api.Nothing, error) {
	if err := r.keep(e); err != nil {
		return api.Nothing{}, err
	}
	if rec, err := e.Record(); err == nil && r.Store.LacksPrevious(rec) {
		select {
		case r.gapFound <- struct{}{}:
		default: // a search for missing records is already pending
		}
	}
	return api.Nothing{}, nil
}

// keep stores a record that was signed by the host that wrote it.
func (r *Recorder) keep(e evidence.Envelope) error {
	rec, err := e.Record()
	if err == nil {
		var by []string
		if by, err = e.Signers(r.Authority()); err == nil && !slices.Contains(by, rec.Writer) {
			err = fmt.Errorf("host %s has not signed record %s", rec.Writer, rec.ID)
		}
	}
	if err != nil {
		return api.Refusef("malformed", "%v", err)
	}
	return r.Store.Add(e)
}

// maxAtOnce is the maximum number of records in one response. A record is 4 to 10 KB.
const maxAtOnce = 64

// Missed handles api.PeerMissedRecords.
func (r *Recorder) Missed(_ context.Context, q api.MissedRequest) ([]evidence.Envelope, error) {
	list, bytes := []evidence.Envelope{}, 0
	for _, id := range r.Store.After(q.Newest) {
		e, err := r.Store.Get(id)
		if err != nil {
			continue // the store has just deleted this record to make room
		}
		if bytes += len(e.Payload); len(list) == maxAtOnce || bytes > api.MaxRecordsBytes {
			break
		}
		list = append(list, e)
	}
	return list, nil
}

const (
	catchUpInterval = 20 * time.Second
	// gapSearchRounds is how many times CatchUp fetches only the newest records before it also looks for older
	// records that are missing.
	gapSearchRounds = 180
)

// CatchUp asks the other hosts in turn for records that this one does not have, until ctx ends. It asks all
// of them at once when a new record shows that earlier ones are missing.
func (r *Recorder) CatchUp(ctx context.Context) {
	c := catcher{r, map[string]int{}}
	for n, tick := 0, time.Tick(catchUpInterval); ; {
		select {
		case <-ctx.Done():
			return
		case <-r.gapFound:
			for _, host := range r.Others() {
				c.ask(ctx, host, true)
			}
		case <-tick:
			if others := r.Others(); len(others) > 0 {
				c.ask(ctx, others[n%len(others)], n%gapSearchRounds < len(others))
			}
			n++
		}
	}
}

// catcher fetches the records that this host has missed. Each writing host numbers its records in a hash chain,
// and refused holds the highest number in each chain that this host has rejected. Rejected records are not requested
// again, because they would block all later ones.
type catcher struct {
	*Recorder
	refused map[string]int
}

// ask fetches from a host the records that are newer than the local ones. If fillGaps is set, it starts at the
// first record that is missing locally.
func (c catcher) ask(ctx context.Context, host string, fillGaps bool) {
	newest := c.Store.Newest(fillGaps)
	for chain, n := range c.refused {
		newest[chain] = max(newest[chain], n)
	}
	asking, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()
	list, err := api.PeerMissedRecords.Call(asking, c.Peer(host), api.MissedRequest{Newest: newest})
	if err != nil {
		return // the host is unreachable
	}
	for _, e := range list {
		err := c.keep(e)
		if err == nil {
			continue
		}
		c.Log.Warn("cannot store a record of another host", "error", err)
		bad := (*api.Refusal)(nil) // skip only invalid records, not local errors such as a full disk
		if r, unread := e.Record(); unread == nil && errors.As(err, &bad) {
			c.refused[r.Chain] = max(c.refused[r.Chain], r.Number)
		}
	}
}
