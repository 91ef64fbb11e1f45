package console

import (
	"io"
	"slices"
	"testing"

	"bumpless/appliance/api/apitest"
)

func TestMachineStartAndGuestStart(t *testing.T) {
	f, setups := &apitest.Daemon{}, 0
	a := Appliance{
		Backend:  f.Conn(),
		Commands: []Command{{Use: "start", Run: func(io.Writer, []string) error { setups++; return nil }}},
	}
	a.run(t.Context(), Dialogue{Writer: io.Discard}, []string{"start"})
	a.run(t.Context(), Dialogue{Writer: io.Discard}, []string{"guest", "start", "main1"})
	if want := `guest/start {"guest":"main1"}`; setups != 1 || !slices.Contains(f.All(), want) {
		t.Errorf("the machine started %d times, and the daemon got %q; want once, and %s", setups, f.All(), want)
	}
}
