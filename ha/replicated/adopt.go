package replicated

import "fmt"

// AdoptInstance is a host's report that it has started its guest while it had no quorum. The new process reuses the
// epoch (instance number) of the instance that it replaced, so the cluster state already allows it to run. The command
// only records the start.
type AdoptInstance struct {
	Guest    string `json:"guest"`
	Instance uint64 `json:"instance"`
	// Process identifies the new process, so that a repeated command has no effect.
	Process string `json:"process"`
}

// Adoption records the last time that a host reported having started this guest without a quorum (see AdoptInstance).
type Adoption struct {
	Process string `json:"process"`
	// Index is the State.Index at which the AdoptInstance command was applied.
	Index uint64 `json:"index"`
}

// startIndex returns the State.Index at which the cluster learned of the guest's current process.
func (g Guest) startIndex() uint64 { return max(g.InstanceIndex, g.Adopted.Index) }

func (s *State) adoptInstance(c AdoptInstance, by Requester) *Refusal {
	g, ok := s.Guests[c.Guest]
	switch {
	case !ok:
		return UnknownGuest(c.Guest)
	case g.Owner != by.Name || g.Instance != c.Instance || g.MayRun[by.Name] != c.Instance:
		return refuse(Stale, "host %s started guest %s without a quorum, but that instance has been superseded",
			by.Name, c.Guest)
	case g.Adopted.Process == c.Process:
		return nil
	}
	g.StartCause, g.Adopted = s.lossCause(g, by.Name), Adoption{Process: c.Process, Index: s.Index}
	g.Epoch++ // invalidates any restart that the host proposed before it lost the quorum
	if g.RunsWithLocalDisk() {
		g.Disks.BeforeStart = nil
		g.outdateReplica(s.Index, by)
	}
	s.Guests[c.Guest] = g
	s.Generation++
	s.note(by, Event{
		Kind:  EventGuestAdopted,
		Guest: c.Guest,
		Host:  by.Name,
		Cause: g.StartCause,
		Text:  fmt.Sprintf("host %s started guest %s without a quorum; the guest keeps running", by.Name, c.Guest),
	})
	return nil
}
