package replicated

import (
	"bumpless/ha/plan"
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
)

var everyCommand = []Command{
	{By: asHost("a"), LatchAlarm: &LatchAlarm{Key: AlarmKey{ID: "login.locked", Host: "a"}, AtMs: 1, Text: "locked"}},
	{By: operator, HandleAlarms: &HandleAlarms{Action: Acknowledge, Alarms: []HandledAlarm{{Key: AlarmKey{ID: "x"}}}}},
	{By: asHost("a"), ReportContact: &ReportContact{Host: "w", Unreachable: true}},
	{SetConfig: &SetConfig{
		Base:     1,
		Settings: "name: s",
		Timing:   testTiming,
		Hosts:    []HostSpec{{Name: "a", Role: Server, MemoryMiB: 4096}},
		Define: []DefineGuest{{GuestSpec: GuestSpec{Name: "g", MemoryMiB: 512, Group: "p"}, Definition: "name: g",
			WantRunning: true}},
		Remove:  []string{"main2"},
		Comment: "bay 2",
	}},
	{Term: 7, SettleTiming: &SettleTiming{Revision: 4}},
	{Log: "5e", SettleLog: &SettleLog{ID: "5e"}},
	{ContinueSite: &ContinueSite{Origin: "4d", Incarnation: 7, Epoch: 9}},
	{AddHost: &AddHost{HostSpec: server("d"), LogAddresses: []string{"192.0.2.4:7000"}}},
	{SetPower: &SetPower{Guest: "g", To: PowerOff}},
	{SetMaintenance: &SetMaintenance{Host: "a", On: true, Reason: "fans"}},
	{Assign: &Assign{Guest: "g", To: "a", Epoch: 3, Reason: "first start"}},
	{BeginMove: &BeginMove{ID: "g-4", Guest: "g", To: "b", Epoch: 3, Reason: "drain"}, Force: true},
	{DestinationReady: &DestinationReady{ID: "g-4", Addresses: []string{"192.0.2.1:7000", "[2001:db8::1]:7000"}}},
	{FinishMove: &FinishMove{ID: "g-4", Outcome: plan.Moved, Reason: "host b runs it"}},
	{MoveInDoubt: &MoveInDoubt{ID: "g-4", Reason: "no RUNNING"}},
	{ReportStopped: &ReportStopped{Host: "a", Guest: "g", Epoch: 3, Reason: "killed"}},
	{RevokeCertificate: &RevokeCertificate{Serial: "7a3b", Name: "olga", Reason: "laptop stolen"}},
	{RegisterCertificate: &RegisterCertificate{Host: "a", Serial: "7a3c"}},
	{Term: 7, HostGone: &HostGone{Host: "a", Proof: FencedOff, Instances: map[string]uint64{"g": 3},
		Detail: "outlet 4 reads off"}},
}

func TestCommandRoundTrip(t *testing.T) {
	for _, c := range everyCommand {
		c.Version, c.By = CommandVersion, Requester{Name: "olga", Role: "OPERATOR", AtMs: 1_700_000_000_000}
		b, err := c.Encode()
		if err != nil {
			t.Fatal(err)
		}
		got, err := DecodeCommand(b)
		if err != nil || !reflect.DeepEqual(got, c) {
			t.Errorf("DecodeCommand(Encode()) = %+v, %v; want %+v", got, err, c)
		}
	}
}

func TestStateRoundTrip(t *testing.T) {
	l := site(t).place("scada", "a").place("main1", "b").move("scada", "b").ready("scada").doubt("scada").gone("b")
	for _, s := range []State{NewState(), l.state} {
		b, err := s.Encode()
		if err != nil {
			t.Fatal(err)
		}
		got, err := DecodeState(b)
		if err != nil || !reflect.DeepEqual(got, s) {
			t.Errorf("DecodeState(Encode()) = %+v, %v; want %+v", got, err, s)
		}
	}
}

func TestDecodersRefuseWhatIsTooLongOrTooNew(t *testing.T) {
	tests := []struct{ name, err, want string }{
		{"a long command", errorOf(DecodeCommand(make([]byte, MaxCommandBytes+1))), "at most 786432"},
		{"a broken command", errorOf(DecodeCommand([]byte(`{"assign":`))), "decode command"},
		{"a long state", errorOf(DecodeState(make([]byte, MaxStateBytes+1))), "at most 100663296"},
		{"a state of a later release", errorOf(DecodeState([]byte(`{"version":2}`))), "update this host"},
		{"a state without a version", errorOf(DecodeState([]byte(`{}`))), "version 0"},
		{"a broken state", errorOf(DecodeState([]byte(`[`))), "decode state"},
	}
	for _, tt := range tests {
		if !strings.Contains(tt.err, tt.want) {
			t.Errorf("%s: error %q; want %q in it", tt.name, tt.err, tt.want)
		}
	}
	big := Command{HostGone: &HostGone{Host: "a", Detail: strings.Repeat("x", MaxCommandBytes)}}
	if _, err := big.Encode(); err == nil {
		t.Error("a command above the bound is encoded")
	}
}

func errorOf[T any](_ T, err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

func TestAStateWithNullMapsCanBeWritten(t *testing.T) {
	s, err := DecodeState([]byte(`{"version":1,"hosts":null,"guests":{"g":{"name":"g","may_run":null}},"moves":null}`))
	if err != nil {
		t.Fatal(err)
	}
	s.Hosts["a"], s.Moves["g"] = Host{}, Move{}
	s.Guests["g"].MayRun["a"] = 1
}

// No decoded command may make Apply panic. A host that restored its state from a snapshot must get the same result.
func FuzzDecodeCommand(f *testing.F) {
	for _, c := range everyCommand {
		b, err := c.Encode()
		if err != nil {
			f.Fatal(err)
		}
		f.Add(b)
	}
	f.Add([]byte(`{"version":99}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		c, err := DecodeCommand(b)
		if err != nil {
			return
		}
		l := site(t).place("scada", "a").place("main1", "b").move("scada", "c")
		next, result := Apply(l.state, c)
		if next.Index != l.state.Index+1 || result.Index != next.Index {
			t.Fatalf("Apply() = index %d, %d; want %d", next.Index, result.Index, l.state.Index+1)
		}
		raw, err := l.state.Encode()
		if err != nil {
			t.Fatal(err)
		}
		read, err := DecodeState(raw)
		if err != nil {
			t.Fatal(err)
		}
		other, again := Apply(read, c)
		one, err1 := next.Encode()
		two, err2 := other.Encode()
		if err1 != nil || err2 != nil || !bytes.Equal(one, two) || result != again {
			t.Fatalf("Apply() differs after a snapshot:\n%s\n%s", one, two)
		}
	})
}

func FuzzDecodeState(f *testing.F) {
	for _, s := range []State{NewState(), site(f).state} {
		b, err := s.Encode()
		if err != nil {
			f.Fatal(err)
		}
		f.Add(b)
	}
	f.Add([]byte(`{"version":1,"guests":{"g":{"may_run":{"a":1}}},"moves":{"g":{"id":"g-2","from":"a","to":"b"}}}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		s, err := DecodeState(b)
		if err != nil {
			return
		}
		for _, c := range everyCommand {
			Apply(s, c)
		}
		once, err := s.Encode()
		if err != nil {
			t.Fatal(err)
		}
		again, err := DecodeState(once)
		if err != nil {
			t.Fatalf("what was decoded once cannot be decoded again: %v", err)
		}
		if twice, err := again.Encode(); err != nil || !bytes.Equal(once, twice) {
			t.Fatalf("encoding is not stable (%v):\n%s\n%s", err, once, twice)
		}
	})
}

// If no host could decode the snapshot, the site would lose its cluster state.
func TestTheLargestStateCanBeRead(t *testing.T) {
	worst := func(n int) string { return strings.Repeat("<", n) } // JSON escapes each "<" to six bytes
	s := NewState()
	for i := range MaxGuests {
		name := fmt.Sprint(i)
		s.Guests[name] = Guest{GuestSpec: GuestSpec{Name: name, Group: worst(MaxText), Preferred: worst(MaxText)},
			MayRun:     map[string]uint64{},
			Definition: worst(MaxDefinition), Running: worst(MaxDefinition),
			Firmware: Firmware{SealedFirmware: SealedFirmware{make([]byte, MaxFirmwareBytes),
				slices.Repeat([]string{worst(MaxName)}, MaxHosts)}}}
		m := Move{ID: name, OutcomeReason: worst(MaxText), Reason: worst(MaxText)}
		for range MaxAddresses {
			m.Addresses = append(m.Addresses, worst(MaxText))
		}
		s.Moves[name] = m
	}
	s.Config.Settings = worst(MaxSettings)
	change := ConfigChange{By: Requester{Name: worst(MaxText), Role: worst(MaxText)}, Comment: worst(MaxText)}
	for range 2 * MaxGuests {
		change.Guests = append(change.Guests, GuestChange{Name: worst(MaxGuestName), Kind: GuestRemoved})
	}
	for range MaxConfigHistory {
		s.Config.History = append(s.Config.History, change)
	}
	s.Config.History[0].PreviousSettings = worst(max(MaxConfigHistoryBytes, MaxSettings+MaxGuests*MaxDefinition))
	for range MaxPastMoves {
		s.PastMoves = append(s.PastMoves, s.Moves["0"])
	}
	for range MaxEvents {
		s.Events = append(s.Events, Event{
			Text: worst(MaxText),
			By:   Requester{Name: worst(MaxText), Role: worst(MaxText)},
		})
	}
	b, err := s.Encode()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := DecodeState(b); err != nil {
		t.Error(err)
	}
}
