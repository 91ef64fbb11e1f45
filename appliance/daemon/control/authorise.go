package control

import (
	"bytes"
	"reflect"
	"slices"
	"strings"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/ha/replicated"
)

// authoriseChange returns a refusal unless the user may cause each effect of replacing the configuration old by next.
//
// It undoes the changes that are on the list of lesser effects, and compares the rest as text. So any other change,
// also of a field that a later release adds, needs the effect host-files, which equals root.
func authoriseChange(by api.Caller, state replicated.State, old, next config.Site) error {
	rest := next
	rest.Revision, rest.Guests = old.Revision, slices.Clone(next.Guests)
	for i, g := range rest.Guests {
		if was, known := old.Guest(g.Name); known {
			rest.Guests[i] = withoutOperation(state, was, g)
		}
	}
	if operations := config.Diff(rest, next); len(operations) > 0 {
		if err := by.Require(api.EffectOperate, "changing "+operations[0].Field); err != nil {
			return err
		}
	}
	if !reflect.DeepEqual(rest.Access, old.Access) {
		if err := by.Require(api.EffectAdminister, "changing the settings under access"); err != nil {
			return err
		}
		rest.Access = old.Access
	}
	if bytes.Equal(rest.YAML(), old.YAML()) {
		return nil
	}
	for _, c := range config.Diff(old, rest) {
		if err := by.Require(effectOfField(c.Field), "changing "+c.Field); err != nil {
			return err
		}
	}
	return by.Require(api.EffectHostFiles, "this change of the configuration")
}

// withoutOperation returns g with the values of prev in each field whose change has only the effect operate: the
// guest's placement, and a larger size for which the servers have room.
func withoutOperation(state replicated.State, prev, g config.Guest) config.Guest {
	g.PreferredHost, g.Autostart = prev.PreferredHost, prev.Autostart
	if g.MemoryMiB > prev.MemoryMiB && hasRoom(state, state.Guests[g.Name], g.MemoryMiB) == nil {
		g.MemoryMiB = prev.MemoryMiB
	}
	if g.VCPUs > prev.VCPUs && prev.CPUs == config.CPUsShared {
		g.VCPUs = prev.VCPUs
	}
	g.Disks = slices.Clone(g.Disks)
	for i := range min(len(g.Disks), len(prev.Disks)) {
		g.Disks[i].SizeMiB = min(g.Disks[i].SizeMiB, prev.Disks[i].SizeMiB)
	}
	return g
}

// effectOfField returns the effect of a change that is not on the list of lesser effects. field is a Change.Field.
func effectOfField(field string) api.Effect {
	guest, ofGuest := strings.CutPrefix(field, "guests[")
	if !ofGuest {
		return api.EffectHostFiles // settings define users, and name programs that the hosts run as root
	}
	_, name, _ := strings.Cut(guest, "].")
	if i := strings.IndexAny(name, ".["); i >= 0 {
		name = name[:i]
	}
	switch name {
	case "kernel", "initrd", "disks", "devices", "tpm":
		return api.EffectHostFiles
	case "redundancy_group", "streams", "heartbeat_ms", "budget_ms", "failover", "boot_timeout_s",
		"restart_when_silent_ms", "source_macs", "max_frames_per_s", "standby":
		return api.EffectUnprotect
	}
	return api.EffectGuestSystem
}
