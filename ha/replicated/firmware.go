package replicated

import (
	"bumpless/ha/plan"
	"cmp"
	"fmt"
	"slices"
	"time"
)

// A guest's firmware state consists of its UEFI variables and the state of its TPM. An instance keeps that state in
// files on its host, and the host saves each change to the cluster state. The witness also stores the cluster state, so
// the content is encrypted for the public keys of the servers. This package neither encrypts nor parses it.
//
// A host stores a FirmwareStamp beside the files. State.EvaluateFirmware decides from that stamp whether the next
// instance starts with those files, or with the content of the cluster state.

// MaxFirmwareBytes is the maximum size of SealedFirmware.Content. OVMF with Microsoft's keys and revocation list needs
// about 26 KiB, and a new TPM 2 KiB.
const MaxFirmwareBytes = 256 << 10

// SealedFirmware is a guest's compressed and encrypted firmware state. It is never modified in place.
type SealedFirmware struct {
	// Content is empty if the guest has no firmware state yet.
	Content []byte `json:"content,omitempty"`
	// Readers lists the Host.FirmwareKey of each server that can decrypt Content, sorted.
	Readers []string `json:"readers,omitempty"`
}

func (f SealedFirmware) check(guest string) *Refusal {
	if len(f.Content) > MaxFirmwareBytes {
		return refuse(LimitExceeded, "the UEFI variables and TPM state of guest %s have %d bytes when compressed: "+
			"want at most %d", guest, len(f.Content), MaxFirmwareBytes)
	}
	invalid := slices.ContainsFunc(f.Readers, func(key string) bool { return !validName(key) })
	if invalid || len(f.Readers) > MaxHosts || (len(f.Readers) == 0) != (len(f.Content) == 0) {
		return refuse(Malformed, "the firmware state of guest %s has an invalid list of %d readers",
			guest, len(f.Readers))
	}
	return nil
}

// FirmwareVersion identifies one state of a guest's firmware files. Within a site, the version with the higher Epoch is
// newer, and then the one with the higher Generation.
type FirmwareVersion struct {
	// Birth is the State.Index at which the guest was added. It distinguishes guests that had the same name.
	Birth uint64 `json:"birth,omitempty"`
	// Site is the Site.ID at the time of the change.
	Site string `json:"site,omitempty"`
	// Epoch is the epoch of the instance that the files belong to.
	Epoch      uint64 `json:"epoch,omitempty"`
	Generation uint64 `json:"generation,omitempty"`
}

// Firmware is the firmware state of a guest as it was last saved.
type Firmware struct {
	FirmwareVersion
	SealedFirmware
	// Host is the host that saved the state, or "" if a user has set it. AtMs is when, in milliseconds since 1970.
	Host string `json:"host,omitempty"`
	AtMs int64  `json:"at_ms,omitempty"`
	// Final is true if Host saved the state after its instance had ended, so that no later change exists.
	Final bool `json:"final,omitempty"`
}

// FirmwareStamp describes the firmware files of a guest on one host. The files are at least as new as the version.
type FirmwareStamp struct {
	FirmwareVersion
	// Void is true if the files hold no valid state, as while the host waits for an incoming move.
	Void bool `json:"void,omitempty"`
}

// FirmwareVerdict is the result of State.EvaluateFirmware.
type FirmwareVerdict int

// Values of FirmwareVerdict.
const (
	FirmwareSuperseded FirmwareVerdict = iota // the next instance must get the content of the cluster state
	FirmwareCurrent                           // the files may be newer than the cluster state, and must be kept
	FirmwareOrphaned                          // the files belong to a guest that was removed, and must be deleted
)

// EvaluateFirmware returns what a host must do with the guest's firmware files, which have the stamp m. Files
// without a stamp have the zero stamp. An outdated s never gives FirmwareOrphaned for the files of an existing guest.
func (s State) EvaluateFirmware(guest string, m FirmwareStamp) FirmwareVerdict {
	g, known := s.Guests[guest]
	saved := g.Firmware
	// A recovery may have dropped the end of the Raft log, and with it the command that added the guest.
	witnessed := m.Site == s.Site.ID && m.Birth <= s.Index ||
		slices.Contains(s.Site.Replaced, m.Site) && m.Birth < s.Site.Index
	switch {
	case m.Birth == 0 || !witnessed:
		// The files are from another Raft log. If that log was lost, they are all that is left of the guest's state.
		if known && len(saved.Content) == 0 && !m.Void {
			return FirmwareCurrent
		}
		return FirmwareSuperseded
	case !known || m.Birth != saved.Birth:
		return FirmwareOrphaned
	case m.Void:
		return FirmwareSuperseded
	}
	order := cmp.Or(cmp.Compare(m.Epoch, saved.Epoch), cmp.Compare(m.Generation, saved.Generation))
	if m.Site != saved.Site { // what was written after a recovery is newer than all that was written before it
		history := append(slices.Clone(s.Site.Replaced), s.Site.ID)
		order = cmp.Compare(slices.Index(history, m.Site), slices.Index(history, saved.Site))
	}
	if order > 0 || order == 0 && !saved.Final {
		return FirmwareCurrent
	}
	return FirmwareSuperseded
}

// NextFirmware returns the version that the files with the stamp m get when the instance with the given epoch may
// change them, or has changed them. It is newer than both m and the saved version.
func (s State) NextFirmware(guest string, epoch uint64, m FirmwareStamp) FirmwareVersion {
	saved := s.Guests[guest].Firmware
	return FirmwareVersion{saved.Birth, s.Site.ID, epoch, max(saved.Generation, m.Generation) + 1}
}

// FirmwareReaders returns the keys that firmware state must be encrypted for, sorted.
func (s State) FirmwareReaders() (keys []string) {
	for _, h := range s.Hosts {
		if h.Role == Server && h.Service != plan.Removed && h.FirmwareKey != "" {
			keys = append(keys, h.FirmwareKey)
		}
	}
	slices.Sort(keys)
	return keys
}

// PublishKey sets the Host.FirmwareKey of the server that proposes it.
type PublishKey struct {
	Key string `json:"key"`
}

func (s *State) publishKey(c PublishKey, by Requester) *Refusal {
	if refusal := s.checkServer(by); refusal != nil {
		return refusal
	}
	h := s.Hosts[by.Name]
	h.FirmwareKey = c.Key
	s.Hosts[by.Name] = h
	return nil
}

func (s State) checkServer(by Requester) *Refusal {
	if by.Role != RoleHost || s.Hosts[by.Name].Role != Server || !s.IsMember(by.Name) {
		return refuse(NotAllowed, "%s is not a server of the site, and has no access to firmware state", by.Name)
	}
	return nil
}

// SaveFirmware is a server's report of the firmware state of a guest's newest instance. The server may also send it
// after the instance has ended, until the guest gets another instance.
type SaveFirmware struct {
	Guest string `json:"guest"`
	FirmwareVersion
	SealedFirmware
	Final bool `json:"final,omitempty"` // see Firmware.Final
}

func (s *State) saveFirmware(c SaveFirmware, by Requester) *Refusal {
	g, ok := s.Guests[c.Guest]
	if !ok {
		return UnknownGuest(c.Guest)
	}
	if refusal := cmp.Or(s.checkServer(by), c.check(c.Guest)); refusal != nil {
		return refusal
	}
	saved := g.Firmware
	if c.Birth != saved.Birth || c.Site != s.Site.ID || c.Epoch != g.Instance || g.Owner != by.Name && g.Owner != "" ||
		c.Epoch < saved.Epoch || c.Epoch == saved.Epoch && c.Generation <= saved.Generation {
		return refuse(Stale, "the firmware state of guest %s on host %s is not the newest", c.Guest, by.Name)
	}
	g.Firmware = Firmware{c.FirmwareVersion, c.SealedFirmware, by.Name, by.AtMs, c.Final}
	s.Guests[c.Guest] = g
	return nil
}

// ShareFirmware replaces a guest's saved firmware state by the same state, encrypted for the current
// State.FirmwareReaders. A server that can decrypt the state proposes it when a server or its key has changed.
type ShareFirmware struct {
	Guest string `json:"guest"`
	FirmwareVersion
	SealedFirmware
}

func (s *State) shareFirmware(c ShareFirmware, by Requester) *Refusal {
	g, ok := s.Guests[c.Guest]
	if !ok {
		return UnknownGuest(c.Guest)
	}
	if refusal := cmp.Or(s.checkServer(by), c.check(c.Guest)); refusal != nil {
		return refusal
	}
	if c.FirmwareVersion != g.Firmware.FirmwareVersion || !slices.Equal(c.Readers, s.FirmwareReaders()) {
		return refuse(Stale, "the firmware state of guest %s or the servers' keys have changed", c.Guest)
	}
	g.Firmware.SealedFirmware = c.SealedFirmware
	s.Guests[c.Guest] = g
	return nil
}

// SetFirmware is a user's request to replace the firmware state of a stopped guest. It supersedes the files on every
// host.
type SetFirmware struct {
	Guest string `json:"guest"`
	SealedFirmware
}

func (s *State) setFirmware(c SetFirmware, by Requester) *Refusal {
	g, ok := s.Guests[c.Guest]
	switch {
	case !ok:
		return UnknownGuest(c.Guest)
	case by.Role != roleMayForce:
		return refuse(NotAllowed, "%s has the role %s: replacing the firmware state of guest %s needs the role %s",
			by.Name, by.Role, c.Guest, roleMayForce)
	case g.WantRunning || len(g.MayRun) > 0:
		return refuse(MayStillRun, "guest %s runs, or may still run: run `bumpless guest stop %s` first", c.Guest,
			c.Guest)
	}
	if refusal := c.check(c.Guest); refusal != nil {
		return refusal
	}
	s.giveFirmware(&g, c.SealedFirmware, by)
	s.Guests[c.Guest] = g
	s.note(by, Event{Kind: EventFirmwareSet, Guest: c.Guest,
		Text: "the UEFI variables and TPM state of guest " + c.Guest + " were replaced"})
	return nil
}

// giveFirmware sets the firmware state of g's next instance. It supersedes the files on every host.
func (s State) giveFirmware(g *Guest, f SealedFirmware, by Requester) {
	version := FirmwareVersion{cmp.Or(g.Firmware.Birth, s.Index), s.Site.ID, g.Epoch + 1, g.Firmware.Generation + 1}
	g.Firmware = Firmware{FirmwareVersion: version, SealedFirmware: f, AtMs: by.AtMs, Final: true}
}

// noteFirmwareGap records an event if g starts on host to, although another host may have unsaved firmware state.
func (s *State) noteFirmwareGap(g Guest, to string, by Requester) {
	if f := g.Firmware; f.Host != "" && f.Host != to && !f.Final {
		s.note(by, Event{Kind: EventFirmwareNotFinal, Guest: g.Name, Host: f.Host, Text: fmt.Sprintf(
			"guest %s gets the UEFI variables and TPM state that host %s saved at %s; "+
				"a change just before its last instance ended may be missing",
			g.Name, f.Host, time.UnixMilli(f.AtMs).UTC().Format("2006-01-02 15:04:05 MST"))})
	}
}
