package plan

import (
	"maps"
	"math"
	"time"
)

// Load is the resource usage of a host or of a guest.
type Load struct {
	CPUs       float64 `json:"cpus"`       // number of busy CPUs
	MbitPerSec float64 `json:"mbit_per_s"` // sent and received
}

// HostLoad is the load that a host measures locally.
type HostLoad struct {
	// Capacity is the host's number of CPUs and the speed of its slowest link. 0 means unknown.
	Capacity Load            `json:"capacity"`
	All      Load            `json:"all"` // guests and everything else
	Guests   map[string]Load `json:"guests,omitempty"`
}

// DefaultLoadLasts is the default of Automation.LoadLasts. It is longer than a protection event, a backup or a move.
const DefaultLoadLasts = 5 * time.Minute

// Smooth returns the exponential moving average of h and a new sample. elapsed is the time since the previous sample.
// tau is the time constant, after which the average has reached 63 % of a constant load.
func (h HostLoad) Smooth(sample HostLoad, elapsed, tau time.Duration) HostLoad {
	weight := 1 - math.Exp(-elapsed.Seconds()/tau.Seconds())
	next := HostLoad{
		Capacity: sample.Capacity,
		All:      h.rest().towards(sample.rest(), weight),
		Guests:   make(map[string]Load, len(sample.Guests)),
	}
	for name, l := range sample.Guests {
		l = h.Guests[name].towards(l, weight) // a newly started guest begins at 0
		next.Guests[name] = l
		next.All = next.All.plus(l)
	}
	return next
}

// With returns h plus a guest that has arrived from another host, where its load was l.
func (h HostLoad) With(guest string, l Load) HostLoad {
	h.All, h.Guests = h.All.plus(l), maps.Clone(h.Guests)
	if h.Guests == nil {
		h.Guests = map[string]Load{}
	}
	h.Guests[guest] = l
	return h
}

// rest returns the host's load without its guests. It is smoothed separately, so that a guest's load disappears as
// soon as the guest leaves the host.
func (h HostLoad) rest() Load {
	rest := h.All
	for _, l := range h.Guests {
		rest = rest.plus(l.minus())
	}
	return rest
}

func (l Load) plus(o Load) Load { return Load{l.CPUs + o.CPUs, l.MbitPerSec + o.MbitPerSec} }

func (l Load) towards(o Load, weight float64) Load {
	return Load{CPUs: l.CPUs + weight*(o.CPUs-l.CPUs), MbitPerSec: l.MbitPerSec + weight*(o.MbitPerSec-l.MbitPerSec)}
}

// Plausible reports whether all values are in a sane range. A bogus sample would mark a host as overloaded forever.
func (h HostLoad) Plausible() bool {
	sane := func(l Load) bool { return l.CPUs >= 0 && l.CPUs < 1e5 && l.MbitPerSec >= 0 && l.MbitPerSec < 1e8 }
	for _, l := range h.Guests {
		if !sane(l) {
			return false
		}
	}
	return sane(h.Capacity) && sane(h.All)
}

// Utilization thresholds, from 0 to 1, for the busiest resource of a host.
const (
	hot    = 0.85 // overloaded: a guest may have to wait for a CPU, or a move for the link
	fillTo = 0.70 // highest utilization of its destination that a load-balancing move may cause
	cold   = 0.25
)

// inUse returns the CPU and link utilization of the host after adding the extra load. Both are 0 if the load is
// unknown.
func (h *Host) inUse(extra Load) (cpus, links float64) {
	if !h.LoadKnown {
		return 0, 0
	}
	return share(h.Load.All.CPUs+extra.CPUs, h.Load.Capacity.CPUs), share(h.Load.All.MbitPerSec+extra.MbitPerSec,
		h.Load.Capacity.MbitPerSec)
}

// busy returns the higher of the CPU and link utilization after adding the extra load.
func (h *Host) busy(extra Load) float64 {
	cpus, links := h.inUse(extra)
	return max(cpus, links)
}

func share(part, whole float64) float64 {
	if whole <= 0 {
		return 0
	}
	return max(0, part) / whole
}

// Temperature returns "hot" for an overloaded host and "cold" for an idle host. It returns "" for any other host,
// including a host whose load is unknown.
func (h *Host) Temperature() string {
	switch {
	case !h.Server || h.Service != InService || !h.LoadKnown:
		return ""
	case h.busy(Load{}) > hot:
		return "hot"
	case h.busy(Load{}) < cold:
		return "cold"
	}
	return ""
}

func (l Load) minus() Load { return Load{-l.CPUs, -l.MbitPerSec} }
