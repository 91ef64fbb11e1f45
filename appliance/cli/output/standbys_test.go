package output

import (
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/api/apitest"
)

func TestStatusShowsStandbysOnlyIfAGuestNeedsOne(t *testing.T) {
	var with, without strings.Builder
	PrintStatus(&with, apitest.View().Status)
	for _, want := range []string{
		"evacuation time: host-a 0.2 s, host-b unknown\n",
		"main1       warm     host-b  2.0 MB, 20 ms  0.4 Mbit/s, 3 % of a core\n",
		"the standby of guest main2 is unknown: host host-b sends no report\n",
	} {
		if !strings.Contains(with.String(), want) {
			t.Errorf("PrintStatus() lacks %q:\n%s", want, &with)
		}
	}
	if PrintStatus(&without, apitest.Site); strings.Contains(strings.ToLower(without.String()), "standby") {
		t.Errorf("PrintStatus() mentions standbys although there are none:\n%s", &without)
	}
}

func TestInterleavedMovesShareOneLine(t *testing.T) {
	var out strings.Builder
	now := time.Unix(1e9, 0)
	f := NewFollower(&Screen{Out: &out, Now: func() time.Time { return now }}, false)
	for pass := range uint32(200) {
		now = now.Add(10 * time.Millisecond)
		for _, guest := range []string{"a", "b"} {
			f.Update(api.Progress{Move: guest + "-2", Guest: guest, Pass: &api.Pass{Number: pass}})
		}
	}
	if n := strings.Count(out.String(), "\n"); n > 6 || !strings.Contains(out.String(), "a: pass 0, 0.0 MB sent; b: pass 0") {
		t.Errorf("two moves of 2 s have printed %d lines; want a few lines that show both:\n%s", n, &out)
	}
}

func TestFollowerRepeatsNoLine(t *testing.T) {
	var out strings.Builder
	now := time.Unix(1e9, 0)
	f := NewFollower(&Screen{Out: &out, Now: func() time.Time { return now }}, false)
	for _, p := range []api.Progress{
		{Phase: api.PhaseWait, Text: "guest main1 is starting"},
		{Text: "copy", Bytes: 1, Total: 1 << 20},
		{Move: "main1-2", Guest: "main1", Phase: api.PhaseDisks, Percent: new(7)},
	} {
		for range 29 {
			now = now.Add(time.Second)
			f.Update(p)
		}
	}
	if n := strings.Count(out.String(), "\n"); n != 3 {
		t.Errorf("three steps have printed %d lines:\n%s", n, &out)
	}
}

func TestAShortTransferPrintsOnlyItsEnd(t *testing.T) {
	var out strings.Builder
	now := time.Unix(1e9, 0)
	f := NewFollower(&Screen{Out: &out, Command: "guest", Now: func() time.Time { return now }}, false)
	created := api.Operation{Kind: api.CreateDisks.Operation, State: api.OperationSucceeded}
	for range 2 { // guests
		for _, bytes := range []int64{0, 1e6, 2e6} {
			now = now.Add(400 * time.Millisecond)
			f.Update(api.Progress{Text: "send", Bytes: bytes, Total: 2e6})
		}
		f.Update(api.Progress{Final: true, Operation: &created})
	}
	if want := "    1.2 s  send: 2.0 MB of 2.0 MB\n"; out.String() != want {
		t.Errorf("the output is %q; want %q", &out, want)
	}
}
