package agent

import (
	"fmt"
	"slices"
	"time"

	"bumpless/ha/replicated"
)

// admitBoot handles a lease request from a boot that is not the host's admitted boot. It proposes to admit the boot
// when that is safe, and returns the reason why the boot gets no lease yet. It runs on the leader.
//
// A host's certificate and disk may exist twice, for example if a spare was restored from another host's image.
// Without this check both machines would start the host's guests. There are three cases:
//
//   - The same machine has rebooted. Its previous instances are dead, so it is admitted as soon as the previous boot
//     has fallen silent. A previous boot that still asks for leases shows that a clone has copied the MAC addresses.
//   - A different machine asks. It is admitted once the previous machine has had no lease for the full failover delay
//     and has no guest that keeps running without a lease.
//   - A superseded boot asks. It is treated like a different machine. Its request may have been delayed in the
//     network, and such a request must not lock the host out permanently.
func (s *step) admitBoot(e LeaseRequested, h replicated.Host) (why string) {
	const first = "the leader is still registering this machine as host "
	if s.leader.hosts.get(e.Host).booting != nil {
		return first + e.Host
	}
	former := slices.Contains(h.PreviousBoots, e.Sender.Boot)
	if h.Boot != "" && (former || !h.SameMachine(e.Hardware)) {
		period := s.TimingBound().FailoverDelay()
		expired := s.sinceLastGrant(s.now, e.Host) >= period
		if !expired && former {
			return fmt.Sprintf("another machine has replaced this machine as host %s: switch one of them off, "+
				"and check whether a disk or disk image was cloned", e.Host)
		}
		if !expired {
			return fmt.Sprintf("another machine, or this machine before its reboot, was recently active as host %s; "+
				"guests can start here once that machine has been silent for %v; "+
				"if this message persists, check whether a disk or disk image was cloned",
				e.Host, period.Round(time.Millisecond))
		}
		if guest := s.runsIsolated(e.Host); guest != "" && !h.SameMachine(e.Hardware) {
			return fmt.Sprintf("guest %s may still run on the machine that was previously host %s: %s",
				guest, e.Host, s.confirmFormer(e.Host))
		}
	}
	if h.Boot != "" && s.mayStillAsk(e.Host) {
		return fmt.Sprintf("another machine, or this machine before its reboot, is still active as "+
			"host %s; if this message persists, check whether a machine was cloned", e.Host)
	}
	s.leader.hosts.edit(e.Host).booting = &replicated.AdmitBoot{
		Host:      e.Host,
		Boot:      e.Sender.Boot,
		Member:    e.Sender.Member,
		Hardware:  slices.Clone(e.Hardware),
		PrevIndex: h.BootIndex,
	}
	s.proposeBoots()
	return first + e.Host
}

// mayStillAsk reports whether the host's admitted boot may be alive and requesting leases. A live boot reaches a new
// leader within half a lease, because it repeats an unanswered request quickly.
func (s *step) mayStillAsk(host string) bool {
	return s.contact(s.now, host) || s.now-s.leader.since < s.TimingBound().Lease/2
}

// confirmFormer returns instructions for an operator to confirm that the host's previous machine is off. The leader
// can never be confirmed off, so if the new machine is the leader, it must be switched off temporarily as well.
func (s *step) confirmFormer(host string) string {
	if host == s.cfg.Self {
		return fmt.Sprintf("switch off both machines, run `bumpless host confirm-off %s` on another host, "+
			"then switch the new machine on again", host)
	}
	return fmt.Sprintf("switch off the previous machine, then run `bumpless host confirm-off %s`", host)
}

// proposeBoots repeats each pending AdmitBoot command until it is applied. Until then no boot of that host gets a
// lease, because the command may be committed at any time.
func (s *step) proposeBoots() {
	for _, host := range sortedKeys(s.leader.hosts) {
		switch h := s.leader.hosts[host]; {
		case h.booting == nil:
		case s.state.Hosts[host].BootIndex != h.booting.PrevIndex: // this boot or another boot was admitted
			h.booting = nil
		default:
			s.proposeHere("boot/"+host, replicated.Command{AdmitBoot: new(*h.booting)})
		}
	}
}

// runsIsolated returns the name of a guest that may be running on the host without a lease, or "" if there is none.
func (s *step) runsIsolated(host string) string {
	for _, name := range sortedKeys(s.state.Guests) {
		g := s.state.Guests[name]
		if _, may := g.MayRun[host]; may && g.OutlivesWaiting() {
			return name
		}
	}
	return ""
}
