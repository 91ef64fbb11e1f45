package replicated

import "testing"

func sealed(size int) SealedFirmware { return SealedFirmware{make([]byte, size), []string{"key"}} }

func TestOnlyTheNewestInstanceSavesFirmware(t *testing.T) {
	l := defined(t).place("hmi", "a")
	first := l.state.NextFirmware("hmi", 1, FirmwareStamp{})
	save := func(change func(*SaveFirmware)) Command {
		c := SaveFirmware{Guest: "hmi", FirmwareVersion: first, SealedFirmware: sealed(9)}
		change(&c)
		return Command{SaveFirmware: &c}
	}
	same := func(*SaveFirmware) {}
	for i, c := range []struct {
		by     string
		change func(*SaveFirmware)
		want   Code
	}{
		{"w", same, NotAllowed},
		{"b", same, Stale},
		{"a", func(c *SaveFirmware) { c.Epoch++ }, Stale},
		{"a", func(c *SaveFirmware) { c.Birth-- }, Stale},
		{"a", func(c *SaveFirmware) { c.Site = "other" }, Stale},
		{"a", func(c *SaveFirmware) { c.Readers = nil }, Malformed},
		{"a", func(c *SaveFirmware) { c.SealedFirmware = sealed(MaxFirmwareBytes + 1) }, LimitExceeded},
		{"a", func(c *SaveFirmware) { c.SealedFirmware = sealed(MaxFirmwareBytes); c.Generation++ }, ""},
		{"a", same, Stale}, // an earlier proposal arrives late
	} {
		if r := l.try(asHost(c.by), save(c.change)); r.Code != c.want {
			t.Errorf("save %d by %s = %q (%s); want %q", i, c.by, r.Code, r.Text, c.want)
		}
	}
	l.gone("a").do(asHost("a"), save(func(c *SaveFirmware) { c.Generation += 2 })) // the guest runs nowhere yet
	l.place("hmi", "b")
	if r := l.try(asHost("a"), save(func(c *SaveFirmware) { c.Generation += 3 })); r.Code != Stale {
		t.Errorf("a save after the takeover = %q; want %q", r.Code, Stale)
	}
	if e := l.state.Events[len(l.state.Events)-2]; e.Kind != EventFirmwareNotFinal || e.Host != "a" {
		t.Errorf("the event before the start = %+v; want %s", e, EventFirmwareNotFinal)
	}
}

func TestSetFirmwareNeedsAnEngineerAndAStoppedGuest(t *testing.T) {
	l := defined(t).place("hmi", "a")
	set := Command{SetFirmware: &SetFirmware{Guest: "hmi", SealedFirmware: sealed(9)}}
	if r := l.try(engineer, set); r.Code != MayStillRun {
		t.Errorf("SetFirmware of a running guest = %q; want %q", r.Code, MayStillRun)
	}
	if r := l.want("hmi", false).gone("a").try(operator, set); r.Code != NotAllowed {
		t.Errorf("SetFirmware by an operator = %q; want %q", r.Code, NotAllowed)
	}
	l.do(engineer, set)
	late := SaveFirmware{Guest: "hmi", FirmwareVersion: l.state.NextFirmware("hmi", 1, FirmwareStamp{})}
	if r := l.try(asHost("a"), Command{SaveFirmware: &late}); r.Code != Stale {
		t.Errorf("a late save of the previous instance = %q; want %q", r.Code, Stale)
	}
}

func TestEvaluateFirmware(t *testing.T) {
	s := NewState()
	s.Index, s.Site = 50, Site{Lineage: Lineage{ID: "new"}, Index: 30, Replaced: []string{"old"}}
	for _, c := range []struct {
		name         string
		saved, local FirmwareVersion
		final, void  bool
		want         FirmwareVerdict
	}{
		{name: "no stamp", saved: FirmwareVersion{7, "new", 2, 5}},
		{"saved from here", FirmwareVersion{7, "new", 2, 5}, FirmwareVersion{7, "new", 2, 5}, false, false,
			FirmwareCurrent},
		{"saved after the end", FirmwareVersion{7, "new", 2, 5}, FirmwareVersion{7, "new", 2, 5}, true, false,
			FirmwareSuperseded},
		{"started alone since", FirmwareVersion{7, "new", 2, 5}, FirmwareVersion{7, "new", 2, 6}, true, false,
			FirmwareCurrent},
		{"old copy of the folder", FirmwareVersion{7, "new", 2, 5}, FirmwareVersion{7, "new", 2, 4}, false, false,
			FirmwareSuperseded},
		{"taken over", FirmwareVersion{7, "new", 3, 6}, FirmwareVersion{7, "new", 2, 9}, false, false,
			FirmwareSuperseded},
		{"incoming", FirmwareVersion{7, "new", 2, 5}, FirmwareVersion{7, "new", 3, 6}, false, true, FirmwareSuperseded},
		{"earlier guest", FirmwareVersion{9, "new", 2, 5}, FirmwareVersion{7, "new", 1, 9}, false, false,
			FirmwareOrphaned},
		{"log being replayed", FirmwareVersion{7, "new", 2, 5}, FirmwareVersion{60, "new", 3, 1}, false, false,
			FirmwareSuperseded},
		{"another site", FirmwareVersion{7, "new", 2, 5}, FirmwareVersion{8, "other", 9, 9}, false, false,
			FirmwareSuperseded},
		{"ran since the recovery", FirmwareVersion{7, "new", 2, 5}, FirmwareVersion{7, "old", 9, 9}, false, false,
			FirmwareSuperseded},
		{"idle since the recovery", FirmwareVersion{7, "old", 2, 5}, FirmwareVersion{7, "old", 9, 9}, false, false,
			FirmwareCurrent},
		{"added in the lost log", FirmwareVersion{7, "new", 2, 5}, FirmwareVersion{40, "old", 9, 9}, false, false,
			FirmwareSuperseded},
	} {
		s.Guests["g"] = Guest{Firmware: Firmware{FirmwareVersion: c.saved, SealedFirmware: sealed(9), Final: c.final}}
		if got := s.EvaluateFirmware("g", FirmwareStamp{c.local, c.void}); got != c.want {
			t.Errorf("%s: EvaluateFirmware() = %d; want %d", c.name, got, c.want)
		}
	}
}
