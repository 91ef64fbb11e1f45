package emulator

import (
	"testing"

	"bumpless/appliance/config"
	"bumpless/appliance/testbed/protection"
)

// A guest that cannot parse its kernel command line powers off, and would be restarted endlessly.
func TestTheGuestCanReadItsCommandLine(t *testing.T) {
	s, err := config.Parse("site", []byte((&Site{Accel: "kvm"}).siteFile()))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := protection.ParseCommandLine(s.Guests[0].Cmdline); err != nil {
		t.Error(err)
	}
}
