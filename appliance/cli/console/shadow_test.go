package console

import (
	"io"
	"slices"
	"testing"

	"bumpless/appliance/api/apitest"
)

func TestMachineAndDaemonShareTheNounSite(t *testing.T) {
	f, joins := &apitest.Daemon{}, 0
	a := Appliance{
		Backend:  f.Conn(),
		Commands: []Command{{Use: "site join TOKEN", Run: func(io.Writer, []string) error { joins++; return nil }}},
	}
	a.run(t.Context(), Dialogue{Writer: io.Discard}, []string{"site", "join", "X"})
	a.run(t.Context(), Dialogue{Writer: io.Discard}, []string{"site", "recover"})
	if want := "cluster/recover {}"; joins != 1 || !slices.Contains(f.All(), want) {
		t.Errorf("the machine joined %d times, and the daemon got %q; want once, and %s", joins, f.All(), want)
	}
}

func TestAMachineCommandIsNotRunForAGuest(t *testing.T) {
	ran := false
	a := Appliance{Commands: []Command{{Use: "start", Run: func(io.Writer, []string) error { ran = true; return nil }}}}
	if a.run(t.Context(), Dialogue{Writer: io.Discard}, []string{"start", "main1"}); ran {
		t.Error("the machine's start ran with a guest as its argument; want a usage error")
	}
}
