package doctor

import (
	"errors"
	"fmt"
	"net"
	"os"

	"bumpless/watchdog/fence"
)

// checkWake checks the network port that powers this host on by Wake-on-LAN.
func (m *machine) checkWake() []Finding {
	if m.self.WakeMAC == "" {
		return nil
	}
	mac, err := net.ParseMAC(m.self.WakeMAC)
	if err != nil {
		return nil // the configuration has been validated
	}
	p, err := fence.FindWakePort(mac)
	return []Finding{evaluateWake(m.self.WakeMAC, p, err)}
}

func evaluateWake(mac string, p fence.WakePort, err error) Finding {
	switch {
	case errors.Is(err, os.ErrNotExist):
		return Finding{
			Severity: Warning,
			Summary:  "no port of this host has the address " + mac + " (hosts[].wake_mac)",
			Impact:   "the host is never switched off to save power, because it could not be woken",
			Remedy: "set wake_mac to the MAC address of the host's port in LAN A or LAN B: " +
				remedy("`ip link`", "`ports` at its console"),
		}
	case err != nil:
		return notChecked("whether a magic packet wakes this host", err, "run it as root")
	case !p.Known:
		return notChecked("whether a magic packet wakes this host",
			fmt.Errorf("the driver of port %s does not report it", p.Name),
			"switch the host off once, and see whether it comes back")
	case !p.Armed:
		return Finding{
			Severity: Warning,
			Summary:  "port " + p.Name + " does not listen for magic packets while this host is off",
			Impact: "the daemon enables Wake-on-LAN before the host sleeps, " +
				"but after a power failure the host could not be woken",
			Remedy: remedy(
				"`ethtool -s "+p.Name+" wol g`, and Wake-on-LAN in the firmware's setup",
				"switch on Wake-on-LAN in the firmware's setup"),
		}
	}
	return fine("port %s wakes this host by a magic packet", p.Name)
}
