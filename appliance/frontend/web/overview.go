package web

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"bumpless/appliance/api"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

const (
	// maxDiagramRows is the number of bays and other guests up to which the site is drawn as a diagram. Larger sites get
	// a card for each host.
	maxDiagramRows = 10
	// overviewAlarms is the number of alarms on the overview.
	overviewAlarms = 5
)

// diagramShapes lists the numbers of servers and of witnesses that fit into the diagram.
var diagramShapes = []string{"1-0", "2-1", "3-0"}

func init() {
	addPage(page{Path: "/{$}", Template: "overview", Section: "Site", Live: true, Load: func(r *request) (any, error) {
		return newOverview(r.View), nil
	}})
}

// overview is the data of the first page.
type overview struct {
	Verdict verdict
	// Shape is an entry of diagramShapes, or "" if the hosts are shown as cards.
	Shape string
	LANs  []string
	Rows  []diagramRow
	Hosts []hostCard
	// Unplaced lists the guests that have no host.
	Unplaced []guestTile
	Alarms   []api.Alarm
}

// verdict answers the question whether a server may be lost now.
type verdict struct{ Symbol, Headline, Detail string }

// diagramRow is a bay, or a guest that belongs to no bay.
type diagramRow struct {
	Name string
	Bay  *api.GroupStatus
}

type hostCard struct {
	api.HostStatus
	State, Hardware string
	Reachable       bool
	// Alarm is the priority of the most pressing alarm about the host itself, or "".
	Alarm api.Priority
	LANs  []port
	Bus   port
	// Cells has the tiles of each row.
	Cells [][]guestTile
	Loss  *lossSummary // nil for a witness, and for a server that is lost already
}

// port is a host's connection to a network. State is up, down or unknown.
type port struct{ Name, State string }

// guestTile shows a guest, or the replica of its disks.
type guestTile struct {
	Guest, State string
	Replica      bool
	// Symbol is "" if the guest needs no attention.
	Symbol string
}

type lossSummary struct {
	Host, Symbol, Reason string
	Lines                []lossLine
}

// lossLine groups the guests that would have the same outcome.
type lossLine struct {
	Guests  []string
	Outcome string
	Bad     bool
}

func newOverview(v *api.View) overview {
	o := overview{Verdict: verdictOf(v), Alarms: v.Alarms[:min(len(v.Alarms), overviewAlarms)]}
	for i := range v.Groups {
		o.Rows = append(o.Rows, diagramRow{v.Groups[i].Name, &v.Groups[i]})
	}
	for _, g := range v.Guests {
		if g.Owner == "" {
			o.Unplaced = append(o.Unplaced, tileOf(v, g))
		} else if !slices.ContainsFunc(o.Rows, func(r diagramRow) bool { return r.has(g) }) {
			o.Rows = append(o.Rows, diagramRow{Name: g.Name})
		}
	}
	for _, p := range v.Paths {
		for i := len(o.LANs); i < len(p.Paths); i++ {
			o.LANs = append(o.LANs, "LAN "+string(rune('A'+i)))
		}
	}
	var witnesses []hostCard
	for _, h := range v.Hosts {
		switch {
		case h.Service == plan.Removed:
		case h.Role == replicated.Witness:
			witnesses = append(witnesses, o.cardOf(v, h))
		default:
			o.Hosts = append(o.Hosts, o.cardOf(v, h))
		}
	}
	shape := fmt.Sprint(len(o.Hosts), "-", len(witnesses))
	if slices.Contains(diagramShapes, shape) && len(o.Rows) <= maxDiagramRows {
		o.Shape = shape
	}
	o.Hosts = append(o.Hosts, witnesses...)
	return o
}

func (r diagramRow) has(g api.Guest) bool {
	if r.Bay != nil {
		return slices.Contains(r.Bay.Guests, g.Name)
	}
	return r.Name == g.Name
}

// Symbol returns the symbol of a bay's state.
func (r diagramRow) Symbol() string {
	switch r.Bay.State {
	case api.GroupProtected:
		return "fine"
	case api.GroupDegraded:
		return "caution"
	case api.GroupUnprotected:
		return "urgent"
	}
	return "unknown"
}

func (o overview) cardOf(v *api.View, h api.HostStatus) hostCard {
	c := hostCard{HostStatus: h, Reachable: v.Reaches(h.Name), State: serviceText(v, h)}
	c.Alarm = priorityOf(v.Alarms, func(a api.Alarm) bool { return a.Subject.Host == h.Name && a.Subject.Guest == "" })
	c.Hardware, c.Bus = "Hardware unknown", port{"Station bus", "unknown"}
	if c.Reachable {
		c.Hardware, c.Bus.State = "Hardware "+strings.Replace(cmp.Or(string(h.Health), "unknown"), "ok", "OK", 1), "up"
	}
	if slices.ContainsFunc(slices.Concat(v.Alarms, v.Suppressed), func(a api.Alarm) bool {
		return a.Subject.Host == h.Name && (a.ID == api.AlarmBridgeDisconnected || a.ID == "hardware.bus_link")
	}) {
		c.Bus.State = "down"
	}
	for i, name := range o.LANs {
		if state := lanState(v, h.Name, i); state != "" {
			c.LANs = append(c.LANs, port{name, state})
		}
	}
	if h.Role == replicated.Witness {
		return c
	}
	for _, row := range o.Rows {
		var cell []guestTile
		for _, g := range v.Guests {
			if row.has(g) && g.Owner == h.Name {
				cell = append(cell, tileOf(v, g))
			} else if row.has(g) && g.Replica != nil && g.Replica.Host == h.Name {
				cell = append(cell, replicaTile(g, c.Reachable))
			}
		}
		c.Cells = append(c.Cells, cell)
	}
	if c.Reachable {
		c.Loss = summariseLoss(v.Loss(h.Name))
	}
	return c
}

// serviceText describes a host's state in a few words.
func serviceText(v *api.View, h api.HostStatus) string {
	text := strings.NewReplacer("in-service", "in service", "maintenance", "out of service").Replace(h.State())
	switch {
	case !v.Reaches(h.Name) && h.Service == plan.InService:
		return "no answer"
	case !v.Reaches(h.Name) && h.Sleep != plan.Asleep:
		return text + " · no answer"
	case h.Name == v.Leader:
		return text + " · leader"
	}
	return text
}

// lanState returns the state of a host's port on a LAN, or "" if the host has no such port. This host knows only its
// own paths. If none of them works on a LAN, the fault is on its own side, and the other hosts' ports are unknown.
func lanState(v *api.View, host string, lan int) string {
	anyUp := slices.ContainsFunc(v.Paths, func(p api.HostPaths) bool { return lan < len(p.Paths) && p.Paths[lan].Up })
	i := slices.IndexFunc(v.Paths, func(p api.HostPaths) bool { return p.Host == host })
	switch {
	case host == v.Host && anyUp:
		return "up"
	case host == v.Host:
		return "down"
	case i >= 0 && lan >= len(v.Paths[i].Paths):
		return ""
	case i < 0 || !anyUp:
		return "unknown"
	case v.Paths[i].Paths[lan].Up:
		return "up"
	}
	return "down"
}

// priorityOf returns the priority of the first alarm that matches, or "".
func priorityOf(alarms []api.Alarm, matches func(api.Alarm) bool) api.Priority {
	if i := slices.IndexFunc(alarms, matches); i >= 0 {
		return alarms[i].Priority
	}
	return ""
}

func tileOf(v *api.View, g api.Guest) guestTile {
	t := guestTile{Guest: g.Name}
	switch state := g.State(); state {
	case api.GuestRunning:
		if t.State = "Running"; g.Group != "" {
			t.State = "Able to trip"
		}
		unsupervised := func(b api.GroupStatus) bool { return slices.Contains(b.Unsupervised, g.Name) }
		if slices.ContainsFunc(v.Groups, unsupervised) {
			t.State = "Running, unsupervised"
		}
	case api.GuestMoving:
		t.State, t.Symbol = "Moving to "+g.MoveTo, "busy"
	case api.GuestStarting, api.GuestStopping:
		t.State, t.Symbol = capital(string(state)), "busy"
	case api.GuestStopped:
		t.State = "Stopped"
	case "unknown":
		t.State, t.Symbol = "Unknown", "unknown"
	default:
		t.State, t.Symbol = capital(strings.ReplaceAll(string(state), "-", " ")), "caution"
	}
	priority := priorityOf(v.Alarms, func(a api.Alarm) bool { return a.Subject.Guest == g.Name })
	t.Symbol = cmp.Or(string(priority), t.Symbol)
	return t
}

func replicaTile(g api.Guest, reachable bool) guestTile {
	t := guestTile{Guest: g.Name, Replica: true, State: capital(g.Replica.State())}
	switch {
	case !reachable:
		t.State, t.Symbol = "Unknown", "unknown"
	case !g.Replica.Usable():
		t.Symbol = "caution"
	}
	return t
}

func summariseLoss(loss plan.Loss) *lossSummary {
	s := &lossSummary{Host: loss.Host, Symbol: "caution", Reason: loss.Reason}
	switch {
	case loss.Host == "" || loss.Gap == plan.GapUnknown:
		s.Symbol, s.Reason = "unknown", cmp.Or(s.Reason, "the consequences are unknown")
	case loss.Tolerated:
		s.Symbol = "fine"
	}
	for _, f := range loss.Guests {
		line := lossLine{Bad: f.Gap != ""}
		switch {
		case f.Verdict == plan.KeepsRunning, f.Verdict == plan.AlreadyDown && !line.Bad:
			continue
		case f.Verdict == plan.Covered && f.PartnerUnsupervised:
			line.Outcome = "down, partner runs"
		case f.Verdict == plan.Covered:
			line.Outcome = "down, partner can trip"
		case f.Verdict == plan.Restarts && line.Bad:
			line.Outcome = fmt.Sprintf("bay unprotected, back within %d s", f.WithinS)
		case f.Verdict == plan.Restarts:
			line.Outcome = fmt.Sprintf("back within %d s", f.WithinS)
		case f.Gap == plan.GapPartner:
			line.Outcome = "down, bay unprotected"
		default:
			line.Outcome = "down, no failover"
		}
		i := slices.IndexFunc(s.Lines, func(l lossLine) bool { return l.Outcome == line.Outcome })
		if i < 0 {
			i, s.Lines = len(s.Lines), append(s.Lines, line)
		}
		s.Lines[i].Guests = append(s.Lines[i].Guests, f.Guest)
	}
	return s
}

func verdictOf(v *api.View) verdict {
	if d, found := baysAtRisk(v); found {
		return d
	}
	if v.Leader == "" {
		return verdict{"urgent", "The site has no leader.", "no guest can fail over until most hosts reach each other"}
	}
	var can, cannot []string
	d := verdict{Symbol: "caution"}
	for _, loss := range v.IfLost {
		switch {
		case !v.Reaches(loss.Host):
		case loss.Tolerated:
			can = append(can, loss.Host)
		default:
			cannot = append(cannot, loss.Host)
			d.Detail = cmp.Or(d.Detail, "if "+loss.Host+" is lost, "+firstGap(loss))
		}
	}
	switch {
	case len(can) == 0:
		d.Headline = "You cannot lose a server right now."
	case len(cannot) == 0:
		d.Headline = "You can lose any one server right now."
	case len(can) > 2:
		d.Headline = "You can lose any one server right now, except " + list(cannot) + "."
	default:
		d.Headline = fmt.Sprintf("You can lose %s right now, but not %s.",
			strings.Join(can, " or "), strings.Join(cannot, " or "))
	}
	switch {
	case d.Detail != "":
	case v.Redundancy.Redundant && len(can) > 0 && len(v.Groups) > 0:
		d.Symbol, d.Detail = "fine", "every bay is protected, and the site is fully redundant"
	case v.Redundancy.Redundant && len(can) > 0:
		d.Symbol, d.Detail = "fine", "the site is fully redundant"
	case len(v.Redundancy.Reasons) > 0 && v.Redundancy.Reasons[0].Code == api.RedundancyLANDown:
		lan := v.Redundancy.Reasons[0].Subject
		d.Detail = "the site is not fully redundant: " + lan.Host + " does not answer on " + lan.Component
	case len(v.Redundancy.Reasons) > 0:
		d.Detail = "the site is not fully redundant: " + v.Redundancy.Reasons[0].Text
	default:
		d.Detail = v.Redundancy.Missing()
	}
	degraded := slices.IndexFunc(v.Groups, func(g api.GroupStatus) bool { return g.State != api.GroupProtected })
	if d.Symbol == "fine" && degraded >= 0 {
		d.Symbol, d.Detail = "caution", "bay "+v.Groups[degraded].Name+" is degraded: "+v.Groups[degraded].Reason
	}
	if len(v.Alarms) > 0 && v.Alarms[0].Priority == api.PriorityUrgent {
		d.Symbol, d.Detail = "urgent", "an urgent alarm is active: "+v.Alarms[0].Text
	}
	return d
}

// baysAtRisk returns the verdict for a site with a bay that is not known to be protected.
func baysAtRisk(v *api.View) (_ verdict, found bool) {
	for _, c := range []struct {
		state            api.GroupState
		symbol, headline string
	}{
		{api.GroupUnprotected, "urgent", "Nothing protects %s."},
		{api.GroupUnknown, "unknown", "The protection of %s is unknown."},
	} {
		bays := slices.DeleteFunc(slices.Clone(v.Groups), func(g api.GroupStatus) bool { return g.State != c.state })
		switch {
		case len(bays) == 1:
			return verdict{c.symbol, fmt.Sprintf(c.headline, "bay "+bays[0].Name), bays[0].Reason}, true
		case len(bays) > 1:
			detail := "bay " + bays[0].Name + ": " + bays[0].Reason
			return verdict{c.symbol, fmt.Sprintf(c.headline, api.Count(len(bays), "bay")), detail}, true
		}
	}
	return verdict{}, false
}

// firstGap describes the first consequence of a loss that is not acceptable.
func firstGap(loss plan.Loss) string {
	if i := slices.IndexFunc(loss.Guests, func(f plan.Fate) bool { return f.Gap != "" }); i >= 0 && loss.Reason == "" {
		return loss.Guests[i].String()
	}
	return loss.Reason
}
