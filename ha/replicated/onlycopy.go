package replicated

import (
	"fmt"
	"strings"
)

// giveUpDisks accounts for the images on a host that is removed or replaced, and that has no instance. A replica that
// is proved to be in sync takes the place of such an image. giveUpDisks returns a refusal if the host has the only
// current image of a guest, or the only reachable image, unless a user has confirmed that.
func (s *State) giveUpDisks(host string, confirmed bool, by Requester) *Refusal {
	var only []string
	for _, name := range sortedKeys(s.Guests) {
		g := s.Guests[name]
		switch {
		case g.DiskHost == host && g.Replica.Proved && s.keepsImages(g, g.Replica.Host):
			g.promoteReplica(s.Index)
			s.note(by, Event{Kind: EventReplicaPromoted, Guest: name, Host: g.DiskHost,
				Text: fmt.Sprintf("the in-sync replica on host %s is now the disk of guest %s", g.DiskHost, name)})
		case g.DiskHost == host:
			only = append(only, name)
		case g.Replica.Host == host:
			if g.Replica.Consistent && !s.keepsImages(g, g.DiskHost) {
				only = append(only, name)
			}
			g.outdateReplica(s.Index, by)
			g.Replica.Consistent, g.Disks.BeforeStart = false, nil
		case g.Disks.BeforeStart != nil && g.Disks.BeforeStart.DiskHost == host:
			g.Disks.BeforeStart = nil
		}
		s.Guests[name] = g
	}
	list := strings.Join(only, ", ")
	switch {
	case len(only) == 0:
	case !confirmed:
		return refuse(OnlyCopy, "host %s has the only current copy of the local disks of %s: move each guest to "+
			"another server, or wait until its replica is in sync; if the disks are lost, pass --discard-disks",
			host, list)
	case by.Role != roleMayForce:
		return refuse(NotAllowed, "%s has the role %s: --discard-disks needs the role %s", by.Name, by.Role, roleMayForce)
	default:
		s.note(by, Event{Kind: EventDisksDiscarded, Host: host, Text: fmt.Sprintf(
			"the only current copy of the local disks of %s is given up with host %s; "+
				"`bumpless guest show` shows how to start each guest again", list, host)})
	}
	return nil
}

// keepsImages reports whether host is a member that answers, and whose images of g's disks have no known fault.
func (s State) keepsImages(g Guest, host string) bool {
	return s.IsMember(host) && !s.Hosts[host].Unreachable && g.Disks.faultOn(host) == nil
}
