package store

import (
	"testing"
)

func TestALogOnAnotherMachineHasNoVote(t *testing.T) {
	dir := t.TempDir()
	open := func(hardware ...string) Member {
		st, self, err := Open(dir, "host-a", hardware)
		must(t, err)
		must(t, st.Close())
		return self
	}
	first := open("52:54:00:00:00:01", "52:54:00:00:00:02")
	if got := open("52:54:00:00:00:02"); got != first {
		t.Errorf("with one port changed the member is %s; want %s", got, first)
	}
	// still the same machine, although a different one of its MAC addresses is missing each time
	if got := open("52:54:00:00:00:01"); got != first {
		t.Errorf("with the first port again the member is %s; want %s", got, first)
	}
	if got := open("52:54:00:00:00:99"); got == first {
		t.Errorf("on another machine the member is %s too; want another one", got)
	}
}
