package agent

import (
	"reflect"
	"slices"
	"strconv"
	"time"

	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// A claim is a host's durable right to start a fenced or pinned guest without a quorum. Three rules keep it true:
//
//   - The host stores a claim only for a right that the cluster state has given it.
//   - The host withdraws the claim before it does anything that lets another host run the guest: before it starts a
//     move, reports the guest as stopped, or accepts a policy with fewer rights.
//   - Without the host's consent, the cluster state takes the guest away only on a proof that covers the claim. See
//     replicated.State.Proves.
//
// An operator's confirm-off is the exception, because it leaves the claim on the host's disk. See Probe.

// Claim is the stored permission for Host to start an instance of Guest without a quorum. A Claim whose Epoch is 0
// permits nothing.
type Claim struct {
	Guest string `json:"guest"`
	Host  string `json:"host"`
	// Epoch is the epoch (number) of the guest's instance. The host reuses it for each start without a quorum.
	Epoch uint64 `json:"epoch"`
	// Policy is the guest's failover policy, Fenced or Pinned. With Fenced, the permission to start the guest without a
	// quorum ends when the host reboots.
	Policy plan.Failover `json:"policy"`
	// Definition is the text that the instance is started from.
	Definition string `json:"definition"`
	// Disks identifies the images that the instance may start on. See replicated.Disks.MayStart.
	Disks replicated.Disks `json:"disks,omitzero"`
	// Site and Index identify the cluster state that gave the host permission to start the guest without a quorum.
	Site  string `json:"site"`
	Index uint64 `json:"index"`
	// Boot and Hardware are the boot ID and the MAC addresses of the machine that wrote this claim. See
	// replicated.AdmitBoot.
	Boot     string   `json:"boot"`
	Hardware []string `json:"hardware"`
	// Contested is true if another station has kept sending from the guest's addresses since the host rebooted. The
	// host then starts the guest only after a long silence. See Probed.BootTime.
	Contested bool `json:"contested,omitempty"`
}

// StoredBy reports whether the MAC addresses in hardware belong to the machine that stored c. More than half of the
// addresses must match. Requiring all of them would be too strict, because a port may have failed. A single match would
// be too lax, because two machines may have a virtual port with the same address.
func (c Claim) StoredBy(hardware []string) bool {
	found := 0
	for _, address := range c.Hardware {
		if slices.Contains(hardware, address) {
			found++
		}
	}
	return 2*found > len(c.Hardware)
}

// StoreClaim asks the daemon to write to disk this host's permission to start a guest without a quorum, or to delete
// that permission if Claim.Epoch is 0. The daemon always responds with ClaimStored. After a restart, the daemon passes
// the stored permissions to New.
type StoreClaim struct {
	Claim Claim
	// Number is a sequence number for each guest. It makes every action distinct, so that the daemon never drops an
	// action as a duplicate.
	Number uint64
}

// Key implements Action.
func (a StoreClaim) Key() string { return key("claim", a.Claim.Guest, a.Number) }

// ClaimStored reports that the daemon has finished the disk write that StoreClaim asked for. If Err is not "", the
// write failed, and the disk may hold either the old or the new Claim.
type ClaimStored struct{ Guest, Err string }

func (ClaimStored) event() {}

// claimState is what this daemon knows about the host's stored permission to start one guest without a quorum.
type claimState struct {
	// claim is the permission to start the guest without a quorum, as stored on disk. If unsure is true, the write is
	// still in progress or has failed.
	claim   Claim
	unsure  bool
	writing bool
	retryAt time.Duration // earliest time of the next write
	actions uint64        // number of StoreClaim, Probe and StartAlone actions so far
	// released is the highest instance number (epoch) of the guest that this daemon has given up for good.
	released uint64

	probing bool
	probeAt time.Duration // earliest time of the next probe
	// clearUntil is the time until which the guest may be started, because the last search for another instance found
	// none.
	clearUntil time.Duration
	// rival is the evidence that this host may no longer start the guest without a quorum, or "".
	rival string
	// sightings counts the probes that have received a frame from the guest's addresses since the last long silence.
	sightings int
	// quietSince is the end of the first probe in the current series of probes that received no such frame, or 0.
	quietSince time.Duration
}

// loadClaims returns the guests of the claims that the daemon found on disk at startup.
func loadClaims(claims []Claim) (guests table[localGuest]) {
	for _, c := range claims {
		guests.edit(c.Guest).claimState = claimState{claim: c, unsure: c.Epoch == 0}
	}
	return guests
}

// Claims reports whether this host's disk may hold a permission to start the guest without a quorum.
func (a Agent) Claims(guest string) bool { return a.claimsMore(guest, plan.Auto) }

// claimsMore reports whether this host's disk may hold a permission to start the guest without a quorum that goes
// beyond what the given failover policy allows.
func (a *Agent) claimsMore(guest string, policy plan.Failover) bool {
	v := a.local.guests.get(guest)
	return v.unsure || v.claim.Epoch != 0 && v.claim.Policy.Exceeds(policy)
}

// keepClaims updates this host's stored permissions to start guests without a quorum, so that they match the cluster
// state. The host's cluster state must be up to date.
func (s *step) keepClaims() {
	for _, name := range sortedKeys(s.local.guests) {
		if _, known := s.state.Guests[name]; !known {
			s.storeClaim(Claim{Guest: name})
		}
	}
	for _, name := range sortedKeys(s.state.Guests) {
		s.storeClaim(s.rightTo(s.state.Guests[name]))
	}
}

// rightTo returns the permission to start g without a quorum that this host should have on disk.
func (s *step) rightTo(g replicated.Guest) Claim {
	none := Claim{Guest: g.Name}
	if g.Owner != s.cfg.Self || g.MayRun[s.cfg.Self] != g.Instance || !g.Rights().Exceeds(plan.Auto) {
		return none
	}
	v, self := s.local.guests.get(g.Name), s.state.Hosts[s.cfg.Self]
	if !g.WantRunning || v.released >= g.Instance || self.Boot != s.cfg.Boot {
		return none
	}
	if m, moving := s.state.Moves[g.Name]; moving && !s.neverCommits(m) {
		return none
	}
	// Do not store permission to start the guest without a quorum if an earlier run of the daemon may have reported the
	// instance as stopped, because that report may yet be committed. No such report exists if the instance is alive.
	// Nor does one exist if the permission is still on disk, because a daemon deletes the permission before it reports.
	_, alive := s.observed(g.Name, g.Instance)
	held := v.claim.Epoch != 0 && !v.unsure && v.claim.Site == s.state.Site.ID &&
		(v.claim.Boot == s.cfg.Boot || v.claim.StoredBy(self.Hardware))
	if !alive && !held {
		return none
	}
	return Claim{
		Guest:      g.Name,
		Host:       s.cfg.Self,
		Epoch:      g.Instance,
		Policy:     g.Rights(),
		Definition: g.Runs(),
		Disks:      replicated.Disks{List: g.Disks.List, Generation: g.Disks.Generation},
		Site:       s.state.Site.ID,
		Index:      s.state.Index,
		Boot:       s.cfg.Boot,
		Hardware:   self.Hardware,
	}
}

// neverCommits reports whether this host, the source of m, has given the move up without handing the guest over.
func (s *step) neverCommits(m replicated.Move) bool {
	p := s.local.moves.get(m.ID).process
	return p.ended && !p.result.Committed && p.result.Outcome != plan.Moved
}

// storeClaim writes c, a permission to start a guest without a quorum, unless the disk already holds it. At most one
// write for each guest is in progress.
func (s *step) storeClaim(c Claim) {
	v := s.local.guests.edit(c.Guest)
	if v.writing || s.now < v.retryAt || !v.unsure && sameRight(v.claim, c) {
		return
	}
	v.claim, v.unsure, v.writing, v.rival, v.clearUntil = c, true, true, "", 0
	v.actions++
	s.emit(StoreClaim{Claim: c, Number: v.actions})
}

// sameRight reports whether two permissions to start a guest without a quorum are equal, ignoring their Index.
func sameRight(a, b Claim) bool {
	if a.Epoch != b.Epoch || a.Epoch == 0 {
		return a.Epoch == b.Epoch
	}
	a.Index = b.Index
	return reflect.DeepEqual(a, b)
}

func (s *step) claimStored(e ClaimStored) {
	v := s.local.guests.edit(e.Guest)
	if v.writing, v.unsure = false, e.Err != ""; v.unsure {
		v.retryAt = s.now + repeatInterval
	}
}

// release gives up this host's permission to start the guest without a quorum, for all instance numbers up to epoch.
// The daemon never stores that permission again.
func (s *step) release(guest string, epoch uint64) {
	v := s.local.guests.edit(guest)
	v.released = max(v.released, epoch)
}

// withdrawClaim removes the claim to the guest from the disk, and reports whether the removal is durable.
func (s *step) withdrawClaim(guest string) bool {
	s.storeClaim(Claim{Guest: guest})
	return !s.Claims(guest)
}

// adopt reports an instance that this host started without a quorum to the cluster, once.
func (s *step) adopt(c Observed) {
	if !c.StartedAlone || !s.leased(s.now) {
		return
	}
	g, id := s.state.Guests[c.Guest], s.cfg.Boot+"/"+strconv.Itoa(c.PID)
	if g.Owner == s.cfg.Self && g.Instance == c.Epoch && g.Adopted.Process != id {
		adopt := replicated.AdoptInstance{Guest: c.Guest, Instance: c.Epoch, Process: id}
		s.propose(key("adopt", c.Guest, c.Epoch), replicated.Command{AdoptInstance: &adopt})
	}
}
