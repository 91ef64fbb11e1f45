package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"bumpless/appliance/testbed"
)

// Row of drills.json: one fault and what it cost.
type Row struct {
	Number   int      `json:"number"`
	Fault    string   `json:"fault"`
	LastedS  float64  `json:"lasted_s"`
	SettledS float64  `json:"settled_s"` // from its begin until all was well again
	Guests   []Effect `json:"guests"`
	Broken   []string `json:"broken,omitempty"`
}

// Effect on one guest, as the station bus heard it.
type Effect struct {
	Guest     string  `json:"guest"`
	From      string  `json:"from"`
	To        string  `json:"to"`
	Restarted bool    `json:"restarted,omitempty"`
	SilentS   float64 `json:"silent_s"` // the largest gap
	CopiesMax int     `json:"copies_max"`
}

func (r *Row) judge(g guest, c cost, before testbed.Sighting, seen testbed.Sightings, s *site) {
	gap, _ := seen.LargestGap()
	e := Effect{Guest: g.name, From: before.Source, SilentS: gap.Seconds(), CopiesMax: seen.CopiesMax()}
	for _, x := range seen {
		e.To = x.Source
		e.Restarted = e.Restarted || x.Report.BootID != before.Report.BootID
	}
	r.Guests = append(r.Guests, e)
	broken := func(format string, args ...any) {
		r.Broken = append(r.Broken, g.name+": "+fmt.Sprintf(format, args...))
	}
	if e.CopiesMax > 1 {
		broken("%d copies at one moment", e.CopiesMax)
	}
	dark := slices.Contains(c.dark, before.Source)
	mayStop := dark || !g.runsOn && slices.Contains(c.cut, before.Source)
	limit := max(s.silent, c.mute)
	switch {
	case mayStop && g.runsOn: // only its own host starts it again
		limit = time.Duration(r.LastedS*float64(time.Second)) + s.bound
	case mayStop:
		limit = max(s.bound, time.Duration(r.LastedS*float64(time.Second))+s.bound/2)
	case e.Restarted:
		broken("was started anew, and nothing forced it to stop")
	}
	if gap > limit {
		broken("silent for %.1f s, at most %v are allowed", gap.Seconds(), limit.Round(100*time.Millisecond))
	}
}

func (r Row) String() string {
	text := fmt.Sprintf("%3d  %-40s %5.1f s", r.Number, r.Fault, r.LastedS)
	for _, e := range r.Guests {
		if e.Restarted || e.SilentS > 1 {
			text += fmt.Sprintf("  %s silent %.1f s", e.Guest, e.SilentS)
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
