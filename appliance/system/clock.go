package system

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"bumpless/appliance/config"
)

// Files of ptp4l. `bumpless health` asks at its socket.
const (
	ptpConfig = "/run/ptp4l.conf"
	ptpSocket = "/run/ptp4l"
)

// followClock keeps this host's clock by the station bus's grandmaster until ctx ends:
// linuxptp with the profile of IEC/IEEE 61850-9-3.
func (m *machine) followClock(ctx context.Context, ptp config.PTP, bus bus) {
	if !ptp.Client || bus.MAC == "" {
		return
	}
	ports := []string{busName}
	if bus.MACB != "" {
		ports = []string{busAName, busBName}
	}
	hardware := true
	for _, p := range ports {
		hardware = hardware && stampsFrames(p)
	}
	if err := os.WriteFile(ptpConfig, []byte(ptpOptions(ptp.Domain, ports, hardware)), 0o600); err != nil {
		m.log.Error("PTP", "error", err)
		return
	}
	m.log.Info("PTP: this clock follows the station bus", "ports", ports, "hardware_time_stamps", hardware)
	go m.keepRunning(ctx, "ptp4l", "-f", ptpConfig, "-m")
	if hardware { // else ptp4l sets the system's clock itself
		go m.keepRunning(ctx, "phc2sys", "-a", "-r", "-z", ptpSocket, "-n", fmt.Sprint(ptp.Domain), "-m")
	}
}

// ptpOptions of ptp4l(8). The clock is stepped when it is a second off, after a start
// without a battery for example; the log is told of changes only.
func ptpOptions(domain int, ports []string, hardware bool) string {
	stamps := "software"
	if hardware {
		stamps = "hardware"
	}
	text := fmt.Sprintf("[global]\nclientOnly 1\ndomainNumber %d\nnetwork_transport L2\ndelay_mechanism P2P\nlogAnnounceInterval 0\nstep_threshold 1.0\n"+
		"time_stamping %s\nlogging_level 5\nuds_address %s\n", domain, stamps, ptpSocket)
	if hardware && len(ports) > 1 {
		text += "boundary_clock_jbod 1\n" // each port has a clock of its own
	}
	for _, p := range ports {
		text += "[" + p + "]\n"
	}
	return text
}

// stampsFrames tells whether a port has a clock of its own (PHC).
func stampsFrames(port string) bool {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return false
	}
	defer unix.Close(fd)
	info, err := unix.IoctlGetEthtoolTsInfo(fd, port)
	return err == nil && info.Phc_index >= 0 && info.So_timestamping&unix.SOF_TIMESTAMPING_TX_HARDWARE != 0
}

// keepRunning a program of the root file system until ctx ends. What it says goes to the
// log.
func (m *machine) keepRunning(ctx context.Context, name string, args ...string) {
	// The program ends with the thread that started it (withParent).
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	for ctx.Err() == nil {
		cmd := exec.CommandContext(ctx, name, args...)
		cmd.Stdout, cmd.Stderr = m.logs, m.logs
		cmd.SysProcAttr = withParent()
		err := cmd.Run()
		if ctx.Err() != nil {
			return
		}
		m.log.Warn(name+" has ended and is started again: "+strings.Join(args, " "), "error", err)
		select {
		case <-time.After(hopeless):
		case <-ctx.Done():
		}
	}
}
