package doctor

import (
	"os"
	"sync"

	"bumpless/appliance/api"
)

// isAppliance reports whether this machine runs the appliance image.
var isAppliance = sync.OnceValue(func() bool {
	_, err := os.Stat(api.MachineSocket)
	return err == nil
})

// remedy returns the remedy that works on this machine. An appliance has a console instead of a shell, and has neither
// systemd nor packages. Every remedy that needs any of these must come from this function.
func remedy(withPackage, onAppliance string) string {
	if isAppliance() {
		return onAppliance
	}
	return withPackage
}

// Remedies on an appliance that several checks share.
const (
	readLog      = "run `log` at this host's console"
	rebootHost   = "drain this host, and run `reboot` at its console"
	reportDefect = "the image should prevent this: " + rebootHost + "; if the finding stays, report it with " +
		"`bumpless site support-bundle`"
	updateSite = "install the same release on all hosts with `bumpless site update`"
	checkTime  = "set ptp.client or management.ntp with `bumpless config edit`; if that is done, check the time " +
		"source, and " + readLog
	// startPeer is about another host, which may be of either kind.
	startPeer = "run `systemctl start bumpless` there, or `log` at the console of an appliance"
)
