package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"bumpless/appliance/testbed"
)

// Row is one fault and its effects in drills.json.
type Row struct {
	Number   int      `json:"number"`
	Fault    string   `json:"fault"`
	LastedS  float64  `json:"lasted_s"`
	SettledS float64  `json:"settled_s"` // from the start of the fault until the site had recovered
	Guests   []Effect `json:"guests"`
	Broken   []string `json:"broken,omitempty"`
}

// Effect is the effect of a fault on one guest, as observed on the station bus.
type Effect struct {
	Guest     string  `json:"guest"`
	From      string  `json:"from"`
	To        string  `json:"to"`
	Restarted bool    `json:"restarted,omitempty"`
	BlackoutS float64 `json:"silent_s"` // the largest gap
	CopiesMax int     `json:"copies_max"`
}

func (r *Row) evaluate(g guest, c impact, before testbed.Sighting, seen testbed.Sightings, s *site) {
	gap, _ := seen.LargestGap()
	e := Effect{Guest: g.name, From: before.Source, BlackoutS: gap.Seconds(), CopiesMax: seen.MaxInstances()}
	for _, x := range seen {
		e.To = x.Source
		e.Restarted = e.Restarted || x.Report.BootID != before.Report.BootID
	}
	r.Guests = append(r.Guests, e)
	broken := func(format string, args ...any) {
		r.Broken = append(r.Broken, g.name+": "+fmt.Sprintf(format, args...))
	}
	if e.CopiesMax > 1 {
		broken("%d instances ran at the same time", e.CopiesMax)
	}
	poweredOff := slices.Contains(c.poweredOff, before.Source)
	mayStop := poweredOff || !g.runsOn && slices.Contains(c.isolated, before.Source)
	limit := max(s.maxGap, c.busOutage)
	switch {
	case mayStop && g.runsOn: // the guest does not fail over, so it waits for its own host
		limit = time.Duration(r.LastedS*float64(time.Second)) + s.bound
	case mayStop:
		limit = max(s.bound, time.Duration(r.LastedS*float64(time.Second))+s.bound/2)
	case e.Restarted:
		broken("false failover: it was restarted although the fault did not require it")
	}
	if gap > limit {
		broken("blackout of %.1f s; at most %v are allowed", gap.Seconds(), limit.Round(100*time.Millisecond))
	}
}

func (r Row) String() string {
	text := fmt.Sprintf("%3d  %-40s %5.1f s", r.Number, r.Fault, r.LastedS)
	for _, e := range r.Guests {
		if e.Restarted || e.BlackoutS > 1 {
			text += fmt.Sprintf("  %s blackout %.1f s", e.Guest, e.BlackoutS)
			if e.From != e.To {
				text += ", now on " + e.To
			}
		}
	}
	if len(r.Broken) > 0 {
		text += "\n     BROKEN: " + strings.Join(r.Broken, "\n             ")
	}
	return text
}
