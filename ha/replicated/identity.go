package replicated

import (
	"cmp"
	"fmt"
	"slices"
)

// Lineage identifies a Raft log, and ranks it among the logs that the same site has had. The zero value stands for a
// host that has no log.
type Lineage struct {
	// Origin is the site's ID. It stays the same through every recovery and every restore from a backup.
	Origin string `json:"origin,omitempty"`
	// Incarnation increases with each recovery and each restore. See NextIncarnation.
	Incarnation uint64 `json:"incarnation,omitempty"`
	// ID is the log's random ID. Each bootstrap and each recovery assigns a new ID.
	ID string `json:"id"`
	// Host is the host on which the log was bootstrapped or recovered.
	Host string `json:"host,omitempty"`
}

// NextIncarnation returns the incarnation of a log that replaces l at the given time, in seconds since 1970. The time
// only ranks two logs that have replaced the same log without knowing of each other, so that the later log wins. A
// log supersedes its predecessors whatever the clock shows.
func (l Lineage) NextIncarnation(unix int64) uint64 {
	return max(l.Incarnation+1, uint64(max(0, unix)))
}

// Supersedes reports whether l is a later log of the same site than other. Of two logs of one site, exactly one
// supersedes the other, so all hosts end up with the same log in whatever sequence they meet.
func (l Lineage) Supersedes(other Lineage) bool {
	if l.ID == other.ID || l.ID == "" || other.ID == "" || l.Origin != other.Origin {
		return false
	}
	return cmp.Or(cmp.Compare(l.Incarnation, other.Incarnation), cmp.Compare(l.ID, other.ID)) > 0
}

// Conflicts reports whether l and other are different logs. Hosts with different logs must not exchange votes, entries
// or leases.
func (l Lineage) Conflicts(other Lineage) bool {
	return l.ID != other.ID && l.ID != "" && other.ID != ""
}

// Check returns an error if l exceeds the bounds of the cluster state.
func (l Lineage) Check() error {
	if l != (Lineage{}) && !(validName(l.Origin) && validName(l.ID) && validName(l.Host)) {
		return fmt.Errorf("invalid Raft log ID %.80q of site %.80q from host %.80q", l.ID, l.Origin, l.Host)
	}
	return nil
}

// Identity states who sends a message. A certificate names only the host, and several machines can have that name.
type Identity struct {
	Log Lineage `json:"log,omitzero"`
	// Member is the sender's Raft member ID. It belongs to one copy of the log on one machine.
	Member string `json:"member,omitempty"`
	// Boot is the ID of the machine's current boot. See AdmitBoot.
	Boot string `json:"boot,omitempty"`
}

// Retired reports whether the sender is a machine that an operator has replaced. See ReplaceHost.
func (s State) Retired(host string, sender Identity) bool {
	return slices.ContainsFunc(s.Hosts[host].RetiredIDs, func(id string) bool {
		return id == sender.Member || id == sender.Boot
	})
}

// RetiredText returns the message for the operator of a replaced machine.
func RetiredText(host string) string {
	return "this machine was retired by `bumpless host token --replace`; another machine is now host " + host
}

// SameMachine reports whether two lists of permanent MAC addresses belong to one machine. More than half of the
// shorter list must match. Requiring all addresses would be too strict, because a port can fail or appear late. A
// single match would be too lax, because virtual ports, such as a port to the BMC, have one address in many machines.
func SameMachine(a, b []string) bool {
	shared := 0
	for _, address := range a {
		if slices.Contains(b, address) {
			shared++
		}
	}
	return 2*shared > min(len(a), len(b))
}
