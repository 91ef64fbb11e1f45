package doctor

import (
	"errors"
	"fmt"
	"net"
	"os"

	"bumpless/watchdog/fence"
)

// checkWake looks at the port that is to switch this host on.
func (m *machine) checkWake() []Finding {
	if m.self.WakeMAC == "" {
		return nil
	}
	mac, err := net.ParseMAC(m.self.WakeMAC)
	if err != nil {
		return nil // the site file was checked
	}
	p, err := fence.FindWakePort(mac)
	return []Finding{judgeWake(m.self.WakeMAC, p, err)}
}

func judgeWake(mac string, p fence.WakePort, err error) Finding {
	switch {
	case errors.Is(err, os.ErrNotExist):
		return Finding{Severity: Warning, Summary: "no port of this host has the address " + mac + " (hosts[].wake_mac)", Impact: "the host is not switched off to save power: nobody could wake it",
			Remedy: "write the address of its port in LAN A or LAN B: `ip link`"}
	case err != nil:
		return notChecked("whether a magic packet wakes this host", err, "run it as root")
	case !p.Known:
		return notChecked("whether a magic packet wakes this host", fmt.Errorf("the driver of port %s does not tell", p.Name), "switch the host off once, and see whether it comes back")
	case !p.Armed:
		return Finding{Severity: Warning, Summary: "port " + p.Name + " does not listen for magic packets while this host is off", Impact: "the daemon switches that on before the host sleeps; after a loss of power nobody could wake it",
			Remedy: "`ethtool -s " + p.Name + " wol g`, and Wake-on-LAN in the firmware's setup"}
	}
	return fine("port %s wakes this host by a magic packet", p.Name)
}
