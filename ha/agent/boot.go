package agent

import (
	"fmt"
	"slices"
	"time"

	"bumpless/ha/replicated"
)

// admitBoot (at the leader) says why a boot of a host that is not the admitted one gets
// no lease yet. A host's certificate and disk may exist twice, as when a spare is
// restored from another host's image. Both copies of the host would start its guests.
//
//   - The same machine was booted anew: its former copies are dead, it is admitted at once.
//   - Another machine: it is admitted when the former one has had no lease for the whole
//     waiting period, and has no guest that runs on without one.
//   - A boot that was followed by another one: as another machine. Its request may have
//     been under way since before, and the host must not be locked out by it for good.
func (s *step) admitBoot(e LeaseRequested, h replicated.Host) (why string) {
	const first = "the log is told first which machine is host "
	if _, open := s.leader.booting[e.Host]; open {
		return first + e.Host
	}
	former := slices.Contains(h.PreviousBoots, e.Boot)
	if h.Boot != "" && (former || !h.SameMachine(e.Hardware)) {
		period := s.TimingBound().FailoverDelay()
		silent := s.silence(s.now, e.Host) >= period
		if !silent && former {
			return fmt.Sprintf("another machine has taken the place of this one as host %s: switch one of them off; was a disk or its image copied?", e.Host)
		}
		if !silent {
			return fmt.Sprintf("another machine, or this one before it was booted, had a lease as host %s: this one has its place when that one has been silent for %v; if it is not, was a disk or its image copied?", e.Host, period.Round(time.Millisecond))
		}
		if guest := s.runsIsolated(e.Host); guest != "" && !h.SameMachine(e.Hardware) {
			return fmt.Sprintf("guest %s may still run on the machine that was host %s before: %s", guest, e.Host, s.confirmFormer(e.Host))
		}
	}
	s.leader.booting[e.Host] = replicated.AdmitBoot{Host: e.Host, Boot: e.Boot, Hardware: slices.Clone(e.Hardware), PrevIndex: h.BootIndex}
	s.proposeBoots()
	return first + e.Host
}

// confirmFormer says how a person proves that the machine which was the host before is
// off. The leader is not taken for switched off: where the new machine leads, it has to
// be off for that time as well.
func (s *step) confirmFormer(host string) string {
	if host == s.cfg.Self {
		return fmt.Sprintf("switch off that one and this one, give `bumpless confirm-off %s` on another host, then switch this one on again", host)
	}
	return fmt.Sprintf("switch that one off, then `bumpless confirm-off %s`", host)
}

// proposeBoots is repeated until the log has taken them. Until then no boot of such a
// host gets a lease: the proposal may be entered at any time.
func (s *step) proposeBoots() {
	for _, host := range sortedKeys(s.leader.booting) {
		c := s.leader.booting[host]
		if s.state.Hosts[host].BootIndex != c.PrevIndex { // it is admitted, or another one is
			delete(s.leader.booting, host)
			continue
		}
		s.again(Propose{ProposalKey: "boot/" + host, LocalOnly: true,
			Command: replicated.Command{Version: replicated.CommandVersion, By: s.order(), Term: s.leader.term, AdmitBoot: &c}})
	}
}

// runsIsolated names a guest whose copy on the host may be alive without a lease, "" for none.
func (s *step) runsIsolated(host string) string {
	for _, name := range sortedKeys(s.state.Guests) {
		g := s.state.Guests[name]
		if _, may := g.MayRun[host]; may && g.OutlivesWaiting() {
			return name
		}
	}
	return ""
}
