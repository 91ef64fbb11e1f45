package system

import (
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"

	"golang.org/x/sys/unix"

	"bumpless/appliance/host/child"
)

// ntpDir holds chronyd's configuration and its PID file.
const ntpDir = "/run/ntp"

// followNTP synchronizes the system clock to the NTP servers until ctx ends. chronyd parses packets from the network,
// so it runs with its own user ID, and has only the capability to set the clock.
func (m *machine) followNTP(ctx context.Context, servers []string) {
	if len(servers) == 0 {
		return
	}
	id := child.User(child.Service, "ntp")
	err := errors.Join(os.MkdirAll(ntpDir, 0o755), os.Chown(ntpDir, id, id),
		os.WriteFile(ntpDir+".conf", []byte(ntpOptions(servers)), 0o644))
	if err != nil {
		m.log.Error("cannot write the NTP configuration; the clock is not synchronized", "error", err)
		return
	}
	as := withParent()
	as.Credential = &syscall.Credential{Uid: uint32(id), Gid: uint32(id)}
	as.AmbientCaps = []uintptr{unix.CAP_SYS_TIME}
	m.log.Info("synchronizing the clock by NTP", "servers", servers)
	// -U lets chronyd start without being root, and "-u root" keeps it from changing its user. -F filters system calls.
	go m.keepRunning(ctx, as, "chronyd", "-d", "-U", "-u", "root", "-F", "2", "-f", ntpDir+".conf")
}

// ntpOptions returns the configuration file for chronyd (chrony.conf(5)). It is only a client, and opens no port. The
// clock is stepped whenever it is more than 1 s off, which no guest notices, because leases use the monotonic clock.
//
// The slew rate is limited, because slewing does change the rate of the monotonic clock. See maxSlewPPM.
func ntpOptions(servers []string) string {
	text := fmt.Sprintf("port 0\ncmdport 0\nbindcmdaddress /\npidfile %s/chronyd.pid\nmakestep 1 -1\nrtcsync\n"+
		"maxslewrate %d\nmaxdrift %d\n", ntpDir, maxSlewPPM, maxDriftPPM)
	for _, s := range servers {
		text += "server " + s + " iburst\n"
	}
	return text
}

// maxSlewPPM and maxDriftPPM limit how far an NTP server, even a hostile server, can change the rate of the clock that
// measures leases. Two hosts that are pulled in opposite directions, with oscillators that are 50 ppm off, differ by at
// most config.ClockDriftPPM.
const maxSlewPPM, maxDriftPPM = 100, 100
