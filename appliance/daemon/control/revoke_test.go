package control

import (
	"strings"
	"testing"

	"bumpless/appliance/config"
)

func TestARevocationWarnsOfTheOwnersPassword(t *testing.T) {
	users := []config.User{{Name: "olga"}}
	for name, want := range map[string]bool{"olga": true, "vera": false, "": false} {
		if note := accountNote(users, name); strings.Contains(note, "can still log in") != want {
			t.Errorf("accountNote(%q) = %q; want a warning: %v", name, note, want)
		}
	}
}
