package system

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"bumpless/appliance/config"
)

// Paths of ptp4l's configuration and socket. `bumpless host show` queries the socket.
const (
	ptpConfig = "/run/ptp4l.conf"
	ptpSocket = "/run/ptp4l"
)

// followClock synchronizes the system clock to the PTP grandmaster on the station bus until ctx ends. It runs linuxptp
// with the profile of IEC/IEEE 61850-9-3.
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
		hardware = hardware && hasHardwareClock(p)
	}
	if err := os.WriteFile(ptpConfig, []byte(ptpOptions(ptp.Domain, ports, hardware)), 0o600); err != nil {
		m.log.Error("cannot write the PTP configuration; the clock is not synchronized", "error", err)
		return
	}
	m.log.Info("synchronizing the clock by PTP on the station bus", "ports", ports, "hardware_time_stamps", hardware)
	go m.keepRunning(ctx, withParent(), "ptp4l", "-f", ptpConfig, "-m")
	if hardware { // with software time stamps, ptp4l sets the system clock itself
		go m.keepRunning(ctx, withParent(), "phc2sys", "-a", "-r", "-z", ptpSocket, "-n", fmt.Sprint(ptp.Domain), "-m")
	}
}

// ptpOptions returns the configuration file for ptp4l(8). The clock is stepped if it is more than 1 s off, for example
// after a boot without a clock battery. ptp4l logs only state changes.
func ptpOptions(domain int, ports []string, hardware bool) string {
	stamps := "software"
	if hardware {
		stamps = "hardware"
	}
	text := fmt.Sprintf("[global]\nclientOnly 1\ndomainNumber %d\nnetwork_transport L2\ndelay_mechanism "+
		"P2P\nlogAnnounceInterval 0\nstep_threshold 1.0\n"+
		"time_stamping %s\nlogging_level 5\nuds_address %s\n", domain, stamps, ptpSocket)
	if hardware && len(ports) > 1 {
		text += "boundary_clock_jbod 1\n" // each port has a clock of its own
	}
	for _, p := range ports {
		text += "[" + p + "]\n"
	}
	return text
}

// hasHardwareClock reports whether the port has a PTP hardware clock (PHC) and time-stamps frames with it.
func hasHardwareClock(port string) bool {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return false
	}
	defer unix.Close(fd)
	info, err := unix.IoctlGetEthtoolTsInfo(fd, port)
	return err == nil && info.Phc_index >= 0 && info.So_timestamping&unix.SOF_TIMESTAMPING_TX_HARDWARE != 0
}

// keepRunning runs a program and restarts it whenever it exits, until ctx ends. Its output goes to the system log.
func (m *machine) keepRunning(ctx context.Context, as *syscall.SysProcAttr, name string, args ...string) {
	// The kernel kills the program when the thread that started it exits; see withParent.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	for ctx.Err() == nil {
		cmd := exec.CommandContext(ctx, name, args...)
		cmd.Stdout, cmd.Stderr = m.logs, m.logs
		cmd.SysProcAttr = as
		err := cmd.Run()
		if ctx.Err() != nil {
			return
		}
		m.log.Warn(name+" exited and will be restarted with the arguments "+strings.Join(args, " "), "error", err)
		select {
		case <-time.After(crashBackoff):
		case <-ctx.Done():
		}
	}
}
