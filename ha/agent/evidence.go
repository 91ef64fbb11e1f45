package agent

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// A fence device or an operator may report that a host is off although it runs. The leader therefore checks each such
// report against a Survey of the site. It rejects the report:
//
//   - while any host reaches the host, or receives frames of its guests;
//   - while a server that holds a lease, and so could start those guests, has not answered the survey;
//   - before the host's grace period has ended, because an isolated host keeps its guests until then.
//
// The last rule has one exception, which keeps the failover after a power loss fast. A fence reading counts at once if
// a GOOSE or Sampled Values publisher on the host has stopped together with the host's lease requests.

// Survey holds the answers of the site's hosts about one host that was reported to be off, by answering host. The
// daemon must ask for them after it has received the report.
type Survey map[string]Signs

// Signs are the signs of life that one host finds of another host and its guests.
type Signs struct {
	// Reached is true if the other host's daemon, or only its operating system, responded to a probe.
	Reached bool `json:"reached,omitempty"`
	// Address is the IP address at which the operating system responded, or "".
	Address string `json:"address,omitempty"`
	// Machine is the machine that responded. It is the zero value if only the operating system responded.
	Machine Machine `json:"machine,omitzero"`
	// Frames holds, by guest, the last frame that arrived from the station bus.
	Frames map[string]LastFrame `json:"frames,omitempty"`
	// Unsure is true if the answering host began to listen on the station bus too recently to know who sends.
	Unsure bool `json:"unsure,omitempty"`
	// Runs lists the surveyed host's guests that also run on the answering host.
	Runs []string `json:"runs,omitempty"`
}

// Machine identifies a machine and its current boot. See replicated.AdmitBoot.
type Machine struct {
	Boot     string   `json:"boot"`
	Hardware []string `json:"hardware,omitempty"`
}

// LastFrame describes the newest frame of a guest.
type LastFrame struct {
	// Source is the MAC address that the frame came from.
	Source string        `json:"source,omitempty"`
	Age    time.Duration `json:"age_ns"`
	// Lasts is how long the frame shows that its sender is alive.
	Lasts time.Duration `json:"lasts_ns"`
	// Periodic is true if a live sender would have sent another frame within Lasts.
	Periodic bool `json:"periodic,omitempty"`
	// During is true if the frame arrived after the survey had begun.
	During bool `json:"during,omitempty"`
}

// frames calls visit for each frame in v that may come from the surveyed host, in a fixed order. During a move a guest
// is listed on two hosts, so the frames of a guest that a third host runs are left out.
func (v Survey) frames(visit func(receiver, guest string, f LastFrame)) {
	for _, receiver := range sortedKeys(v) {
		for _, guest := range sortedKeys(v[receiver].Frames) {
			explained := false
			for other, signs := range v {
				explained = explained || other != receiver && slices.Contains(signs.Runs, guest)
			}
			if !explained {
				visit(receiver, guest, v[receiver].Frames[guest])
			}
		}
	}
}

// reacher returns a host that has reached the surveyed host, or "". A different machine that answers under the host's
// name does not count, because the guests ran on the machine that the cluster has admitted.
func (a *Agent) reacher(host string, v Survey) string {
	h := a.state.Hosts[host]
	for _, name := range sortedKeys(v) {
		m := v[name].Machine
		if v[name].Reached && (m.Boot == "" || h.Boot == "" || m.Boot == h.Boot || h.SameMachine(m.Hardware)) {
			return name
		}
	}
	return ""
}

// Disproves reports whether the survey shows that the host was running after it was reported to be off.
func (a Agent) Disproves(host string, v Survey) bool {
	later := false
	v.frames(func(_, _ string, f LastFrame) { later = later || f.During })
	return later || a.reacher(host, v) != ""
}

// signOfLife returns the evidence that the host may be running, or "" if the survey has none. Evidence that anybody can
// forge counts too, because a host with a hung daemon gives no other evidence. Its text includes the remedy.
func (a *Agent) signOfLife(at time.Duration, host string, v Survey) (sign string) {
	if by := a.reacher(host, v); by != "" {
		if v[by].Machine.Boot == "" {
			return fmt.Sprintf("the address %.60s of host %s still answers host %s, but no daemon answers there "+
				"(if another device has that address, disconnect it or change its address)", v[by].Address, host, by)
		}
		return fmt.Sprintf("host %s still answers host %s", host, by)
	}
	v.frames(func(receiver, guest string, f LastFrame) {
		if f.Age < f.Lasts {
			sign = fmt.Sprintf("host %s received a frame of guest %s on the station bus %.1f s ago, "+
				"from the address %.20s (if another device sends from that address, find its port in the switches' "+
				"address tables, and disconnect it)", receiver, guest, f.Age.Seconds(), f.Source)
		}
	})
	if sign != "" {
		return sign
	}
	for _, name := range sortedKeys(a.state.Hosts) {
		signs, answered := v[name]
		awake := a.contact(at, name) && a.state.Hosts[name].Sleep != plan.Asleep
		if signs.Unsure || !answered && name != host && awake {
			return fmt.Sprintf("host %s has not reported yet whether it receives frames from host %s", name, host)
		}
	}
	return ""
}

// graceLeft returns how long after the given time a running, isolated host may still have instances that need a lease.
func (a *Agent) graceLeft(at time.Duration, host string) time.Duration {
	return max(0, a.TimingBound().stoppedAfter()-a.sinceLastGrant(at, host))
}

// fellSilent reports whether a periodic publisher on the host has stopped, and did so no earlier than one lease before
// the host's last lease grant.
func (a *Agent) fellSilent(at time.Duration, host string, v Survey) (stopped bool) {
	recent := a.sinceLastGrant(at, host) + a.TimingBound().Lease
	v.frames(func(_, _ string, f LastFrame) { stopped = stopped || f.Periodic && f.Age >= f.Lasts && f.Age <= recent })
	return stopped
}

// Doubt returns the reason why the reading "off" in e is no proof, or "" if the site's evidence agrees with it.
func (a Agent) Doubt(e FenceResult) string {
	if sign := a.signOfLife(e.AskedAt, e.Host, e.Survey); sign != "" {
		return sign
	}
	if a.graceLeft(e.AskedAt, e.Host) > 0 && len(a.GuestsOn(e.Host)) > 0 && !a.fellSilent(e.AskedAt, e.Host, e.Survey) {
		return "its grace period has not ended, and no stream of its guests confirms the reading"
	}
	return ""
}

// GuestsOn returns the sorted names of the guests that may have an instance on the host.
func (a Agent) GuestsOn(host string) (guests []string) {
	for _, name := range sortedKeys(a.state.Guests) {
		if _, may := a.state.Guests[name].MayRun[host]; may {
			guests = append(guests, name)
		}
	}
	return guests
}

// A wrong report passes these checks if the host is cut off from the LANs and the station bus at once. When the station
// bus returns, a fenced or pinned guest sends from two places. Anybody can forge frames, so they alone stop no guest.
// Instead each of the two hosts signs a Placement and sends it over the station bus, and the host whose instance the
// cluster has given up kills that instance.

// Placement is what a host's cluster state records about the instances of one guest. An instance that the cluster has
// given up is never allowed again, so a Placement may be delayed or replayed without harm.
type Placement struct {
	Guest string `json:"guest"`
	// Site is the ID of the site. Epoch and MayRun are as in replicated.Guest.
	Site   string            `json:"site"`
	Epoch  uint64            `json:"epoch"`
	MayRun map[string]uint64 `json:"may_run"`
}

// PlacementReceived delivers a Placement whose signature by another host of the site was verified.
type PlacementReceived struct{ Placement Placement }

func (PlacementReceived) event() {}

// Placement returns the Placement of the guest according to this host's cluster state. After a restart without a
// quorum that state can be older than the host's claim, which then shows the guest's only instance.
func (a Agent) Placement(guest string) Placement {
	g, c := a.state.Guests[guest], a.local.guests.get(guest).claim
	if c.Epoch > g.Epoch && c.Host == a.cfg.Self && cmp.Or(a.state.Site.ID, c.Site) == c.Site {
		return Placement{Guest: guest, Site: c.Site, Epoch: c.Epoch, MayRun: map[string]uint64{c.Host: c.Epoch}}
	}
	if b, ok := a.state.Standbys[guest]; ok {
		g.Epoch = b.Epoch - 1 // a later move may allow the standby's instance, so the Placement must not cover it
	}
	return Placement{Guest: guest, Site: a.state.Site.ID, Epoch: g.Epoch, MayRun: g.MayRun}
}

func (s *step) placementReceived(p Placement) {
	if slices.Contains(s.state.Site.Replaced, p.Site) {
		return // the recovered log wins, so the sender must stop its instance
	}
	for _, c := range s.local.instances {
		// The sender must know of the instance. A recovered cluster has another ID, and continues with higher epochs.
		knows := p.Epoch > c.Epoch || p.Epoch == c.Epoch && p.Site == s.state.Site.ID
		// A higher epoch on this host alone is a restart, for which a start without a quorum may stand in.
		here, listed := p.MayRun[s.cfg.Self]
		replaced := here != c.Epoch && (!listed || len(p.MayRun) > 1)
		if c.Guest == p.Guest && knows && replaced {
			s.local.guests.edit(c.Guest).givenUp = c.Epoch
		}
	}
}

// dropGivenUp removes the claims to the instances that the cluster has given up, so that they are not started again.
func (s *step) dropGivenUp() {
	for _, guest := range sortedKeys(s.local.guests) {
		g := s.local.guests[guest]
		if g.givenUp == 0 {
			continue
		}
		s.release(guest, g.givenUp)
		if s.withdrawClaim(guest) && !s.anyInstance(guest) {
			g.givenUp = 0
		}
	}
}

// unconfirmable returns the refusal of an operator's confirmation that the site's evidence contradicts, or nil.
func (a *Agent) unconfirmable(at time.Duration, host string, v Survey) *replicated.Refusal {
	if sign := a.signOfLife(at, host, v); sign != "" {
		return refuse(replicated.MayStillRun, "%s: check that you switched off the right host, and try again", sign)
	}
	if left := a.graceLeft(at, host); left > 0 {
		return refuse(replicated.MayStillRun, "host %s may have been in contact %.1f s ago, and would not have "+
			"stopped its guests yet if it were only cut off: try again in %v",
			host, a.sinceLastGrant(at, host).Seconds(), (left + time.Second - 1).Truncate(time.Second))
	}
	return nil
}
