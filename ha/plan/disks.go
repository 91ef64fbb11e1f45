package plan

import (
	"fmt"
	"time"
)

// DiskFault is the reason why Host cannot use its image of a guest's local disk, and the remedy.
type DiskFault struct{ Host, Text, Help string }

// diskFault returns the fault of the guest's image on host, or nil.
func (g *Guest) diskFault(host string) *DiskFault {
	for i := range g.DiskFaults {
		if g.DiskFaults[i].Host == host {
			return &g.DiskFaults[i]
		}
	}
	return nil
}

// mirrorsTo reports whether host has the guest's disks, as far as is known, so that a move there copies no disk data.
func (g *Guest) mirrorsTo(host string) bool {
	return g.DiskHost == host || g.ReplicaHost == host || g.Unproved && g.StaleReplicaHost == host
}

// replicaDiffers reports whether a move would continue the guest on a replica that differs from its disks. If the
// guest's host is failing, its own image is more likely to be the damaged one.
func (p pair) replicaDiffers() bool {
	from := p.places[p.g.Owner]
	return p.g.ReplicaDiffers && p.g.StaleReplicaHost == p.h.Name && from != nil && from.Health.State != Failing
}

// diskElsewhere explains why the guest cannot start on a host that lacks the current data of its local disk.
func (p pair) diskElsewhere() Reason {
	r := Reason{
		Text: "the current data of the guest's local disk is only on host " + p.g.DiskHost,
		Help: "bring that host back",
	}
	lost := "; if it is permanently lost"
	if p.g.diskFault(p.g.DiskHost) != nil {
		r.Text = "it lacks the current data of the guest's local disk, which was on host " + p.g.DiskHost
		r.Help, lost = "repair the image on that host", "; if the image is lost"
	}
	if p.g.StaleReplicaHost != p.h.Name {
		return r
	}
	r.Text = fmt.Sprintf("its replica of the guest's local disk dates from %s; newer data is only on host %s",
		time.UnixMilli(p.g.OldSinceMs).UTC().Format("2006-01-02 15:04:05 MST"), p.g.DiskHost)
	data := "the old data"
	if p.g.Unproved && p.g.ReplicaFlaw != "" {
		r.Text, data = p.g.ReplicaFlaw, "the replica"
	} else if p.g.Unproved {
		r.Text = "its replica of the guest's local disk was last reported as in sync, but host " + p.g.DiskHost +
			" may have written newer data without a quorum"
		data = "the replica"
	}
	r.Help += fmt.Sprintf("%s, run `bumpless restore %s replica` to use %s", lost, p.g.Name, data)
	return r
}

// drainDisks updates g for a drained host, which holds no replica. It describes the effect on g's disks, or returns "".
func (s *site) drainDisks(g *Guest, host string) string {
	switch {
	case g.DiskHost == host && g.Owner == "" && g.ReplicaHost == "":
		return fmt.Sprintf("guest %s has its only current disks on %s, so it cannot start until that host is resumed",
			g.Name, host)
	case g.DiskHost == host || g.Owner == "" || !g.mirrorsTo(host):
		return ""
	}
	proved := g.ReplicaHost != "" && g.NeedsLease
	g.ReplicaHost, g.StaleReplicaHost, g.Unproved, g.ReplicaDiffers = "", "", false, false
	for i := range s.Hosts {
		h := &s.Hosts[i]
		if h.Name == g.DiskHost || !h.Contact ||
			(pair{s, g, s.places[h.Name]}).fit().Blocked(AgainstReplica|OutOfService) {
			continue
		}
		if proved {
			g.ReplicaHost = h.Name
		} else {
			g.StaleReplicaHost, g.Unproved = h.Name, true
		}
		return fmt.Sprintf("guest %s gets a new replica on another server, which the drain waits for", g.Name)
	}
	return fmt.Sprintf("guest %s has no replica until %s is resumed: its new writes are only on %s",
		g.Name, host, g.DiskHost)
}
