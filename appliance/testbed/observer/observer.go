// Package observer is the independent listener on the station bus. It records the guests' GOOSE frames with the host
// that sent them. It shares only the IEC 61850 codecs with the product, so it can check what the product reports.
package observer

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"sort"
	"sync"
	"time"

	"bumpless/appliance/testbed/protection"
	"bumpless/iec61850/ether"
	"bumpless/iec61850/goose"
)

// Sighting is one GOOSE frame of a guest, as observed on the station bus.
type Sighting struct {
	At     time.Time // the kernel's time stamp at the port
	Source string    // name of the host that sent the frame
	// Report is the frame's data. A frame of a trip stream sets only Report.Trip.
	Report protection.Report
	// StNum and SqNum are the frame's state and sequence numbers.
	StNum, SqNum uint32
}

// Observer records every guest's GOOSE frames at the bus port of the sending host.
type Observer struct {
	// Clock converts the time at which a frame was received, if it is not nil. Set it before the first Watch.
	Clock func(time.Time) time.Time

	mu     sync.Mutex
	seen   map[string][]Sighting  // by gocbRef
	conns  map[string]*ether.Conn // by port
	failed error
}

// maxSightings limits the frames stored for each guest: 100 frames/s for two hours.
const maxSightings = 720_000

// New starts an observer. ports maps each source name to the interface on which its frames arrive.
func New(ports map[string]string) (*Observer, error) {
	o := &Observer{seen: map[string][]Sighting{}, conns: map[string]*ether.Conn{}}
	for source, port := range ports {
		if err := o.Watch(source, port); err != nil {
			o.Close()
			return nil, err
		}
	}
	return o, nil
}

// Watch adds a port to observe. Call it again after a host reboots, because its port is then recreated.
func (o *Observer) Watch(source, port string) error {
	c, err := ether.Open(port, goose.EtherType)
	if err != nil {
		return fmt.Errorf("observe %s: %w", source, err)
	}
	o.mu.Lock()
	if old := o.conns[port]; old != nil {
		_ = old.Close() // its interface no longer exists
	}
	o.conns[port] = c
	o.mu.Unlock()
	go o.listen(c, source)
	return nil
}

func (o *Observer) listen(c *ether.Conn, source string) {
	for {
		f, err := c.Receive(time.Time{})
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			o.mu.Lock()
			o.failed = err
			o.mu.Unlock()
			return
		}
		g, err := goose.Unmarshal(f.Payload)
		if err != nil {
			continue
		}
		report, err := protection.ParseReport(g.PDU.AllData)
		if err != nil {
			if report.Trip, err = protection.ParseTrip(g.PDU.AllData); err != nil {
				continue
			}
		}
		if o.Clock != nil {
			f.Received = o.Clock(f.Received)
		}
		o.add(g.PDU.GocbRef,
			Sighting{At: f.Received, Source: source, Report: report, StNum: g.PDU.StNum, SqNum: g.PDU.SqNum})
	}
}

func (o *Observer) add(guest string, s Sighting) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.seen[guest]) < maxSightings {
		o.seen[guest] = append(o.seen[guest], s)
	}
}

// Forget drops the sightings before the given time, except for the latest sighting of each stream.
func (o *Observer) Forget(before time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for ref, list := range o.seen {
		last := list[len(list)-1]
		list = slices.DeleteFunc(list[:len(list)-1], func(s Sighting) bool { return s.At.Before(before) })
		o.seen[ref] = append(list, last)
	}
}

// Close stops the observer. The recorded sightings remain available.
func (o *Observer) Close() {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, c := range o.conns {
		_ = c.Close() // closing twice is harmless
	}
}

// Err returns the error that stopped the observer on one of its ports, or nil.
func (o *Observer) Err() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.failed
}

// Last returns the guest's latest sighting, and whether there is one.
func (o *Observer) Last(gocbRef string) (Sighting, bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	list := o.seen[gocbRef]
	if len(list) == 0 {
		return Sighting{}, false
	}
	return list[len(list)-1], true
}

// Between returns the guest's frames that were observed in the given period, sorted by time. The list starts with the
// last frame before the period.
func (o *Observer) Between(gocbRef string, from, to time.Time) Sightings {
	o.mu.Lock()
	defer o.mu.Unlock()
	list := append(Sightings(nil), o.seen[gocbRef]...)
	sort.SliceStable(list, func(i, j int) bool { return list[i].At.Before(list[j].At) })
	first := sort.Search(len(list), func(i int) bool { return !list[i].At.Before(from) })
	last := sort.Search(len(list), func(i int) bool { return list[i].At.After(to) })
	return list[max(0, first-1):last]
}

// Sightings is a list of sightings, sorted by time.
type Sightings []Sighting

// Trip returns the first frame of a trip stream that announces a trip in the given period. Repetitions of an earlier
// trip do not count.
func (s Sightings) Trip(from, to time.Time) (Sighting, bool) {
	for _, x := range s {
		if x.Report.Trip && x.SqNum == 0 && !x.At.Before(from) && !x.At.After(to) {
			return x, true
		}
	}
	return Sighting{}, false
}

// LargestGap returns the longest time between two consecutive frames, and when it began.
func (s Sightings) LargestGap() (gap time.Duration, began time.Time) {
	for i := 1; i < len(s); i++ {
		if d := s[i].At.Sub(s[i-1].At); d > gap {
			gap, began = d, s[i-1].At
		}
	}
	return gap, began
}

// LargestGapUntil returns the full length of the largest gap that began no later than end, and when it began.
// A gap that no frame has closed yet is measured up to now.
func (s Sightings) LargestGapUntil(end, now time.Time) (gap time.Duration, began time.Time) {
	last := sort.Search(len(s), func(i int) bool { return s[i].At.After(end) })
	gap, began = s[:min(last+1, len(s))].LargestGap()
	if last > 0 && last == len(s) && now.Sub(s[last-1].At) > gap {
		gap, began = now.Sub(s[last-1].At), s[last-1].At
	}
	return gap, began
}

// presence is the longest gap between two frames from one host for which the guest still counts as running there
// without interruption.
const presence = time.Second

// MaxInstances returns the largest number of hosts that ran the guest at the same time. A host counts as running the
// guest from its first frame to its last, unless a gap between them is longer than the constant presence. However fast
// a move is, these periods do not overlap for its two hosts. If two instances really run together, the overlap shows
// within one GOOSE period.
func (s Sightings) MaxInstances() int {
	type edge struct {
		at    time.Time
		delta int
	}
	var edges []edge
	begun, last := map[string]time.Time{}, map[string]time.Time{}
	end := func(source string) {
		edges = append(edges, edge{begun[source], 1}, edge{last[source], -1})
	}
	for _, x := range s {
		if at, ok := last[x.Source]; !ok || x.At.Sub(at) > presence {
			if ok {
				end(x.Source)
			}
			begun[x.Source] = x.At
		}
		last[x.Source] = x.At
	}
	for source := range last {
		end(source)
	}
	sort.Slice(edges, func(i, j int) bool {
		if edges[i].at.Equal(edges[j].at) {
			return edges[i].delta > edges[j].delta
		}
		return edges[i].at.Before(edges[j].at)
	})
	now, most := 0, 0
	for _, e := range edges {
		now += e.delta
		most = max(most, now)
	}
	return most
}

// Source returns the host that sent the last frame, or "" if there are no frames.
func (s Sightings) Source() string {
	if len(s) == 0 {
		return ""
	}
	return s[len(s)-1].Source
}

// Wait polls the guest's latest observed frame until ok accepts it. It returns an error if that takes longer than
// limit.
func (o *Observer) Wait(gocbRef string, limit time.Duration, ok func(Sighting) bool) (Sighting, error) {
	for end := time.Now().Add(limit); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		if s, seen := o.Last(gocbRef); seen && ok(s) {
			return s, nil
		}
	}
	last, _ := o.Last(gocbRef)
	return last, fmt.Errorf("the observer waited %v for %s; last seen: %+v", limit, gocbRef, last)
}
