package replicated

import (
	"bumpless/ha/plan"
	"cmp"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"
)

// Bounds of the configuration.
const (
	MaxSettings      = 256 << 10 // bytes of Config.Settings
	MaxConfigHistory = 64        // entries of Config.History
	// MaxConfigHistoryBytes bounds the previous texts in Config.History. The newest entry is kept whatever its size.
	MaxConfigHistoryBytes = 1 << 20
)

// Config is the site's configuration, apart from the guests: the text of each guest is its Guest.Definition. Only
// SetConfig changes either.
type Config struct {
	// Revision counts the changes of the settings and of the guests. It is 0 before the first one.
	Revision uint64 `json:"revision"`
	// Settings is the YAML of everything but the guests. This package does not read it.
	Settings string `json:"settings,omitempty"`
	// Numbers is the YAML of the stable numbers of hosts, guests and streams. This package does not read it. It has no
	// history, because a rollback must not change a number.
	Numbers string `json:"numbers,omitempty"`
	// Seal is a server's signature of the configuration. This package does not read it.
	Seal string `json:"seal,omitempty"`
	// Timing is the timing section of Settings, with its defaults filled in.
	Timing Timing `json:"timing,omitzero"`
	// TimingBound has, for each field, the largest value with which a lease that is still valid may have been granted.
	// It equals Timing, except after a field was lowered: it then keeps the old value until a SettleTiming command
	// confirms that the old leases have ended.
	TimingBound Timing `json:"timing_bound,omitzero"`
	// KeepApart is true if Settings forbid running two guests of one redundancy group on the same host.
	KeepApart bool `json:"keep_apart,omitempty"`
	// History holds the latest changes, oldest first and without gaps. It is never modified in place.
	History []ConfigChange `json:"history,omitempty"`
}

// HostSpec is the part of a host's configuration that Apply needs for its decisions.
type HostSpec struct {
	Name string `json:"name"`
	Role Role   `json:"role"`
	// MemoryMiB is the memory set aside for guests; 0 is unknown.
	MemoryMiB int `json:"memory_mib"`
	// CPUs is as in Host.
	CPUs int `json:"cpus,omitempty"`
	// Hypervisor and Offers are as in Host.
	Hypervisor string `json:"hypervisor,omitempty"`
	Offers     string `json:"offers,omitempty"`
}

// SetConfig changes the configuration atomically: if any part is refused, nothing changes. A command that changes
// nothing succeeds and does not raise Config.Revision.
type SetConfig struct {
	// Base is the Config.Revision that the change was made against. If that is no longer the current revision, the
	// command is refused as Stale.
	Base uint64 `json:"base"`
	// Settings replaces Config.Settings; "" keeps them, and Timing, KeepApart and Hosts are then ignored. The first
	// revision needs settings.
	Settings  string `json:"settings,omitempty"`
	Timing    Timing `json:"timing,omitzero"`
	KeepApart bool   `json:"keep_apart,omitempty"`
	// Numbers replaces Config.Numbers; "" keeps them.
	Numbers string `json:"numbers,omitempty"`
	// Seal replaces Config.Seal; "" keeps it. A new seal alone is not a revision.
	Seal string `json:"seal,omitempty"`
	// Hosts lists every host that Settings configures. A configured host belongs to the cluster only once it is a
	// member, which means that it has an entry in State.Hosts. In the first revision, all listed hosts become members.
	// A later revision must list every existing member, and updates their settings. A host that it newly lists becomes
	// a member only when it joins with a token.
	Hosts []HostSpec `json:"hosts,omitempty"`
	// Define adds or changes guests. Guests that are named neither here nor in Remove stay as they are.
	Define []DefineGuest `json:"define,omitempty"`
	// Remove names guests to remove. Each must be stopped. Their disks stay.
	Remove  []string `json:"remove,omitempty"`
	Comment string   `json:"comment,omitempty"`
}

// ConfigChange describes how a revision differs from the one before, and holds the texts that it replaced.
type ConfigChange struct {
	Revision uint64    `json:"revision"`
	By       Requester `json:"by"`
	Comment  string    `json:"comment,omitempty"`
	// SettingsChanged reports whether the text of the settings changed. PreviousSettings is set only then.
	SettingsChanged  bool   `json:"settings_changed,omitempty"`
	PreviousSettings string `json:"previous_settings,omitempty"`
	// Guests lists the guests whose definition changed, sorted by name.
	Guests []GuestChange `json:"guests,omitempty"`
}

// GuestChange is the change of one guest's definition.
type GuestChange struct {
	Name string          `json:"name"`
	Kind GuestChangeKind `json:"kind"`
	// Previous is the definition before the change; "" for GuestAdded.
	Previous string `json:"previous,omitempty"`
}

// GuestChangeKind is what a revision did to a guest.
type GuestChangeKind string

// Kinds of a GuestChange.
const (
	GuestAdded   GuestChangeKind = "added"
	GuestChanged GuestChangeKind = "changed"
	GuestRemoved GuestChangeKind = "removed"
)

// Summary returns what changed in one line, such as "settings changed, guest main1 added".
func (c ConfigChange) Summary() string {
	var parts []string
	if c.SettingsChanged {
		parts = append(parts, "settings changed")
	}
	for _, g := range c.Guests {
		parts = append(parts, fmt.Sprintf("guest %s %s", g.Name, g.Kind))
	}
	if len(parts) == 0 {
		return "defaults or numbers changed"
	}
	return strings.Join(parts, ", ")
}

func (c ConfigChange) textBytes() int {
	n := len(c.PreviousSettings)
	for _, g := range c.Guests {
		n += len(g.Previous)
	}
	return n
}

// ConfigAt returns the settings and the guests' definitions, by name, as they were at a revision. ok is false for
// revision 0, for a future revision, and for a revision that Config.History no longer reaches.
func (s State) ConfigAt(revision uint64) (settings string, guests map[string]string, ok bool) {
	history := s.Config.History
	if revision == 0 || revision > s.Config.Revision || s.Config.Revision-revision > uint64(len(history)) {
		return "", nil, false
	}
	settings, guests = s.Config.Settings, make(map[string]string, len(s.Guests))
	for name, g := range s.Guests {
		guests[name] = g.Definition
	}
	for _, change := range slices.Backward(history[len(history)-int(s.Config.Revision-revision):]) {
		if change.SettingsChanged {
			settings = change.PreviousSettings
		}
		for _, g := range change.Guests {
			if g.Kind == GuestAdded {
				delete(guests, g.Name)
			} else {
				guests[g.Name] = g.Previous
			}
		}
	}
	return settings, guests, true
}

func (s *State) setConfig(c SetConfig, by Requester) *Refusal {
	if refusal := c.check(); refusal != nil {
		return refusal
	}
	if c.Base != s.Config.Revision {
		return refuse(Stale,
			"the change was made against revision %d of the configuration, but revision %d is in force: "+
				"review it with `bumpless config show` and repeat the change", c.Base, s.Config.Revision)
	}
	// Every step below raises Generation if, and only if, it changes something.
	generation := s.Generation
	change := ConfigChange{Revision: c.Base + 1, By: by, Comment: c.Comment}
	if c.Settings != "" {
		if refusal := s.setHosts(c.Hosts, by); refusal != nil {
			return refusal
		}
		if c.Settings != s.Config.Settings {
			change.SettingsChanged, change.PreviousSettings = true, s.Config.Settings
		}
		if change.SettingsChanged || c.Timing != s.Config.Timing || c.KeepApart != s.Config.KeepApart {
			s.Config.Settings, s.Config.KeepApart = c.Settings, c.KeepApart
			s.Config.setTiming(c.Timing)
			s.Generation++
		}
	}
	if c.Numbers != "" && c.Numbers != s.Config.Numbers {
		s.Config.Numbers = c.Numbers
		s.Generation++
	}
	for _, name := range c.Remove { // before Define, to make room
		change.Guests = append(change.Guests, GuestChange{
			Name:     name,
			Kind:     GuestRemoved,
			Previous: s.Guests[name].Definition,
		})
		if refusal := s.removeGuest(name, by); refusal != nil {
			return refusal
		}
	}
	for _, d := range c.Define {
		switch g, known := s.Guests[d.Name]; {
		case !known:
			change.Guests = append(change.Guests, GuestChange{Name: d.Name, Kind: GuestAdded})
		case g.Definition != d.Definition:
			change.Guests = append(change.Guests, GuestChange{Name: d.Name, Kind: GuestChanged, Previous: g.Definition})
		}
		if refusal := s.defineGuest(d, by); refusal != nil {
			return refusal
		}
	}
	s.Config.Seal = cmp.Or(c.Seal, s.Config.Seal)
	if s.Generation != generation {
		s.addRevision(change)
	}
	return nil
}

// check refuses a command that is malformed in any state. Its names have been checked.
func (c SetConfig) check() *Refusal {
	switch {
	case c.Base == 0 && c.Settings == "":
		return refuse(Malformed, "the first revision of the configuration has no settings")
	case len(c.Settings) > MaxSettings || !utf8.ValidString(c.Settings):
		return refuse(Malformed, "the settings have %d bytes: want at most %d bytes of UTF-8",
			len(c.Settings), MaxSettings)
	case len(c.Numbers) > MaxSettings || !utf8.ValidString(c.Numbers):
		return refuse(Malformed, "the numbers have %d bytes: want at most %d bytes of UTF-8",
			len(c.Numbers), MaxSettings)
	case len(c.Seal) > MaxSettings || !utf8.ValidString(c.Seal):
		return refuse(Malformed, "the seal has %d bytes: want at most %d bytes of UTF-8", len(c.Seal), MaxSettings)
	case c.Settings != "" && (len(c.Hosts) == 0 || len(c.Hosts) > MaxHosts):
		return refuse(Malformed, "the settings have %d hosts: want 1 to %d", len(c.Hosts), MaxHosts)
	}
	if err := c.Timing.Check(); c.Settings != "" && err != nil {
		return refuse(Malformed, "%v", err)
	}
	var hosts []string
	for _, h := range c.Hosts {
		hosts = append(hosts, h.Name)
	}
	if name, found := duplicate(hosts); found {
		return refuse(Malformed, "host %s is listed twice", name)
	}
	guests := slices.Clone(c.Remove)
	for _, d := range c.Define {
		guests = append(guests, d.Name)
	}
	if name, found := duplicate(guests); found {
		return refuse(Malformed, "guest %s is listed twice", name)
	}
	return nil
}

// duplicate sorts names and returns the first name that occurs twice.
func duplicate(names []string) (name string, found bool) {
	slices.Sort(names)
	for i := 1; i < len(names); i++ {
		if names[i] == names[i-1] {
			return names[i], true
		}
	}
	return "", false
}

// setHosts updates the hosts in the cluster state to match the hosts that the new settings list.
func (s *State) setHosts(specs []HostSpec, by Requester) *Refusal {
	for _, name := range sortedKeys(s.Hosts) {
		listed := slices.ContainsFunc(specs, func(h HostSpec) bool { return h.Name == name })
		if !listed && s.Hosts[name].Service != plan.Removed {
			return refuse(NotAllowed, "host %s is a member of the site and cannot be dropped from the configuration: "+
				"run `bumpless host remove %s` first", name, name)
		}
	}
	for _, spec := range specs {
		if refusal := spec.check(); refusal != nil {
			return refusal
		}
		if _, known := s.Hosts[spec.Name]; !known && s.Config.Revision > 0 {
			continue
		}
		if refusal := s.setHost(spec, by); refusal != nil {
			return refusal
		}
	}
	return nil
}

func (h HostSpec) check() *Refusal {
	if h.Role != Server && h.Role != Witness {
		return refuse(Malformed, "host %s has the role %q; a host is a server or a witness", h.Name, h.Role)
	}
	if h.MemoryMiB < 0 || h.CPUs < 0 {
		return refuse(Malformed, "host %s has %d MiB and %d CPUs for guests; the values must not be negative",
			h.Name, h.MemoryMiB, h.CPUs)
	}
	if len(h.Offers) > maxResources {
		return refuse(Malformed, "the names of host %s's devices and networks have more than %d bytes",
			h.Name, maxResources)
	}
	return nil
}

// setHost adds a host to the cluster state, or updates its settings there.
func (s *State) setHost(spec HostSpec, by Requester) *Refusal {
	if refusal := spec.check(); refusal != nil {
		return refusal
	}
	h, known := s.Hosts[spec.Name]
	sameKind := h.Role == spec.Role && h.Hypervisor == spec.Hypervisor
	what := "updated"
	switch {
	case !known && len(s.Hosts) >= MaxHosts:
		return refuse(LimitExceeded, "cannot add host %s: a site can have at most %d hosts", spec.Name, MaxHosts)
	case !known:
		h, what = Host{Name: spec.Name, Service: plan.InService, By: by, Level: 1}, "registered"
	case sameKind && h.MemoryMiB == spec.MemoryMiB && h.CPUs == spec.CPUs && h.Offers == spec.Offers:
		return nil
	case !sameKind && !s.empty(spec.Name):
		return refuse(MayStillRun, "the role and the hypervisor of host %s cannot change while guests may run on it: "+
			"run `bumpless host drain %s` first", spec.Name, spec.Name)
	}
	h.Role, h.MemoryMiB, h.CPUs, h.Hypervisor = spec.Role, spec.MemoryMiB, spec.CPUs, spec.Hypervisor
	h.Offers = spec.Offers
	s.Hosts[spec.Name] = h
	s.Generation++
	s.note(by, Event{
		Kind: EventHostConfigured,
		Host: spec.Name,
		Text: fmt.Sprintf("%s %s %s", spec.Role, spec.Name, what),
	})
	return nil
}

// addRevision records change as the newest revision of the configuration, and drops the oldest revisions if the history
// exceeds its size limits.
func (s *State) addRevision(change ConfigChange) {
	slices.SortFunc(change.Guests, func(a, b GuestChange) int { return strings.Compare(a.Name, b.Name) })
	history := s.Config.History
	first, size := len(history), change.textBytes()
	for first > 0 && len(history)-first+1 < MaxConfigHistory {
		if size += history[first-1].textBytes(); size > MaxConfigHistoryBytes {
			break
		}
		first--
	}
	s.Config.Revision = change.Revision
	s.Config.History = append(slices.Clone(history[first:]), change)
	what := fmt.Sprintf("configuration revision %d: %s", change.Revision, change.Summary())
	if change.Comment != "" {
		what += " (" + change.Comment + ")"
	}
	s.note(change.By, Event{Kind: EventConfigChanged, Text: what})
}
