package setup

import (
	"context"
	"fmt"
	"net/netip"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/host/discover"
	"bumpless/appliance/host/systemd"
	"bumpless/appliance/identity/enrolment"
)

// Debian is the Machine of a host with the package. Its operating system manages its addresses.
type Debian struct{}

// Assigns implements Machine.
func (Debian) Assigns() bool { return false }

// Observe implements Machine.
func (Debian) Observe(context.Context, discover.Peers) (discover.Facts, error) {
	return discover.Observe(discover.ListenTime)
}

// Reach implements Machine.
func (Debian) Reach(context.Context, netip.Addr, string) error { return nil }

// InstallRelease implements Machine.
func (Debian) InstallRelease(_ context.Context, _ enrolment.Token, offer enrolment.Offer) error {
	return api.Refusef("update-required",
		"site %[1]s runs release %[2]s, and this machine has another release: "+
			"install version %[2]s of the package bumpless, and repeat this command; the token is not used up",
		offer.Local.Site, offer.Release)
}

// LoadSoftdog implements Machine.
func (Debian) LoadSoftdog(ctx context.Context) (string, error) {
	return systemd.Local().LoadSoftdog(ctx)
}

// Prepare implements Machine. The daemon creates the bridge of the station bus.
func (Debian) Prepare(context.Context, config.Host, discover.Proposal) error { return nil }

// Start implements Machine.
func (Debian) Start(ctx context.Context, host, hostFile string) error {
	return systemd.Local().Start(ctx, host, hostFile)
}

// HowToWipe implements Machine.
func (Debian) HowToWipe(hostFile string, l config.Local) string {
	return fmt.Sprintf("stop its daemon, move %s*, %s and %s away, and reboot", hostFile, l.PKIDir, l.StateDir)
}
