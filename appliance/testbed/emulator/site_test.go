package emulator

import (
	"testing"

	"bumpless/appliance/config"
	"bumpless/appliance/testbed/protection"
)

// The guest powers itself off when it cannot read its command line, and is started again and again.
func TestTheGuestCanReadItsCommandLine(t *testing.T) {
	s, err := config.Parse("site", []byte((&Site{Accel: "kvm"}).siteFile()))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := protection.ParseCommandLine(s.Guests[0].Cmdline); err != nil {
		t.Error(err)
	}
}
