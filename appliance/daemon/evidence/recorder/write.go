package recorder

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/evidence"
	"bumpless/appliance/host/clock"
)

// peerTimeout is the timeout of a request to another host.
const peerTimeout = 3 * time.Second

// Measurements collects every host's measurements of the guests, for the period from the duration ago until now. An
// unreachable host appears in hosts with only its name.
func (r *Recorder) Measurements(
	ctx context.Context, ago time.Duration, guests []string,
) ([]evidence.Host, []evidence.Measurement) {
	return r.collect(ctx, api.MeasureRequest{AgoMs: ago.Milliseconds(), Guests: guests})
}

func (r *Recorder) collect(
	ctx context.Context, request api.MeasureRequest,
) (hosts []evidence.Host, measured []evidence.Measurement) {
	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()
	var mu sync.Mutex
	var all sync.WaitGroup
	for _, host := range append(r.Others(), r.Self) {
		all.Go(func() {
			ask := r.Measure
			if host != r.Self {
				ask = func(ctx context.Context, q api.MeasureRequest) (api.MeasureAnswer, error) {
					return api.PeerMeasure.Call(ctx, r.Peer(host), q)
				}
			}
			a, err := ask(ctx, request)
			if err != nil || a.Host.Name != host {
				a = api.MeasureAnswer{Host: evidence.Host{Name: host}}
			}
			mu.Lock()
			defer mu.Unlock()
			hosts, measured = append(hosts, a.Host), append(measured, a.Measured...)
		})
	}
	all.Wait()
	slices.SortFunc(hosts, func(a, b evidence.Host) int { return strings.Compare(a.Name, b.Name) })
	slices.SortFunc(measured, func(a, b evidence.Measurement) int {
		return strings.Compare(a.Guest+" "+a.Host, b.Guest+" "+b.Host)
	})
	return hosts, measured
}

const (
	// recentFrame is the maximum age of a frame that shows that its guest is still sending. A record is written
	// more than recentFrame after the event that it describes, so such a frame was sent after the event.
	recentFrame = time.Second
	// slowFrameTimeout is how long to wait for the next frame of a guest that sends seldom.
	slowFrameTimeout = 2 * time.Minute
)

// finalMeasurements returns the measurements for a draft record. It first waits until each guest has either sent
// a frame after the event or counts as silent, because a guest that sends seldom may have died since its last frame.
func (r *Recorder) finalMeasurements(ctx context.Context, d evidence.Draft) ([]evidence.Host, []evidence.Measurement) {
	for ended := cmp.Or(d.Until, time.Now().Add(-recentFrame)); ; {
		wait, request := time.Since(ended), api.MeasureRequest{AgoMs: time.Since(d.Since).Milliseconds(), Guests: d.Guests}
		if !d.Until.IsZero() {
			request.EndedAgoMs = wait.Milliseconds()
		}
		hosts, measured := r.collect(ctx, request)
		undecided := func(m evidence.Measurement) bool { return m.MinBlackoutMs != nil && !m.SentWithin(wait) }
		if !slices.ContainsFunc(measured, undecided) {
			return hosts, measured
		}
		if wait > slowFrameTimeout || !clock.Pause(ctx, pollInterval) {
			return hosts, slices.DeleteFunc(measured, undecided)
		}
	}
}

// Write adds the measurements and the verdict to the draft, collects signatures, stores the record and sends it to the
// other hosts.
func (r *Recorder) Write(ctx context.Context, d evidence.Draft) (evidence.Record, error) {
	if r.Signer == nil {
		return d.Record, errors.New("this host has no key to sign records with")
	}
	d.Site, d.Writer = r.Config.Current().Site.Site, r.Self
	d.Hosts, d.Measured = r.finalMeasurements(ctx, d)
	for i, h := range d.Hosts {
		d.Hosts[i].UnderTest = slices.Contains(d.UnderTest, h.Name)
	}
	d.Record = d.Evaluate()
	for _, l := range d.Limits {
		if d.Kind == evidence.Failover && l.FromUs > 0 { // the failover began when the guest fell silent
			d.BeganMs = min(d.BeganMs, l.FromUs/1000)
		}
	}
	r.writing.Lock()
	e, err := r.Store.Write(d.Record, func(e evidence.Envelope) []evidence.Signature {
		return r.signatures(ctx, e, d.Record)
	})
	r.writing.Unlock()
	if err != nil {
		return d.Record, err
	}
	written, err := e.Record()
	r.Log.Info("record", "id", written.ID, "text", written.Summary())
	r.Written(written)
	r.distribute(ctx, e)
	return written, err
}

// signatures collects the signatures of this host and of every host whose measurement is used. It tries to get at
// least two.
func (r *Recorder) signatures(
	ctx context.Context, e evidence.Envelope, rec evidence.Record,
) (list []evidence.Signature) {
	own, err := r.Signer.Sign(e)
	if err != nil {
		r.Log.Warn("cannot sign a record", "error", err)
		return nil
	}
	list = append(list, own)
	for _, host := range cosigners(rec, r.Self) {
		counts := slices.ContainsFunc(rec.Limits, func(l evidence.Limit) bool { return l.By == host })
		if len(list) > 1 && !counts {
			break // the hosts that measured come first, so the rest are not needed
		}
		ctx, cancel := context.WithTimeout(ctx, peerTimeout)
		s, err := api.PeerSignRecord.Call(ctx, r.Peer(host), e)
		cancel()
		if err == nil {
			list = append(list, s)
			continue
		}
		r.Log.Info("another host did not sign a record", "host", host, "error", err)
	}
	return list
}

// cosigners returns the other hosts that can sign the record, in order of preference: hosts whose measurements
// the record uses, then hosts that were not involved in the event, then the rest.
func cosigners(rec evidence.Record, self string) (hosts []string) {
	for _, l := range rec.Limits {
		if l.By != "" && !slices.Contains(hosts, l.By) {
			hosts = append(hosts, l.By)
		}
	}
	for _, tested := range []bool{false, true} {
		for _, h := range rec.Hosts {
			if h.Release != "" && h.UnderTest == tested && !slices.Contains(hosts, h.Name) {
				hosts = append(hosts, h.Name)
			}
		}
	}
	return slices.DeleteFunc(hosts, func(h string) bool { return h == self })
}

// distribute sends a record to all other hosts. A host that misses it fetches it later.
func (r *Recorder) distribute(ctx context.Context, e evidence.Envelope) {
	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()
	var all sync.WaitGroup
	for _, host := range r.Others() {
		all.Go(func() { _, _ = api.PeerStoreRecord.Call(ctx, r.Peer(host), e) })
	}
	all.Wait()
}
