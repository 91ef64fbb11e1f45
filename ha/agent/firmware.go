package agent

import (
	"slices"
	"time"
)

// saveLimit is how long a host delays the report that a guest has stopped, while its daemon saves the guest's last
// firmware state. The limit keeps a host whose disk hangs from blocking the guest's start on another host.
const saveLimit = 10 * time.Second

// awaitsSave reports whether the host must still wait for the last save of the guest's firmware state. Once the host
// has reported the guest as stopped, another host may start the guest with the state that was saved until then.
func (s *step) awaitsSave(guest string) bool {
	if !slices.Contains(s.local.unsaved, guest) {
		return false
	}
	return s.now-s.local.guests.edit(guest).savingSince.begin(s.now) < saveLimit
}

// noteUnsaved records GuestsObserved.Unsaved. The wait for a save restarts after each instance, and when the host
// regains its lease, because a host without a quorum cannot save anything.
func (s *step) noteUnsaved(guests []string) {
	s.local.unsaved = slices.Clone(guests)
	for guest, g := range s.local.guests {
		regained := s.leased(s.now) && !s.local.savesLeased
		if !slices.Contains(guests, guest) || s.anyInstance(guest) || regained {
			g.savingSince = moment{}
		}
	}
	s.local.savesLeased = s.leased(s.now)
}
