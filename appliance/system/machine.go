package system

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/evidence/trail"
)

// Folders of the appliance. The root file system is read-only; /etc/bumpless and
// /var are links into the data partition.
const (
	dataDir   = "/data"
	configDir = "/etc/bumpless"
)

// Machine prepares the host, and runs the daemon once the host belongs to a site. If a step fails, Machine logs the
// error and continues, because the console must start in any case.
func Machine(ctx context.Context, version string) error {
	mountAll()
	var notes []error
	problem := mountData(func(note error) { notes = append(notes, note) })
	logs := &logFile{path: api.SystemLog}
	go logs.syncLoop()
	log := slog.New(slog.NewTextHandler(logs, nil))
	log.Info("the appliance is starting", "version", version)
	go copyKernelLog(log)
	if problem != nil {
		notes = append(notes, problem)
	}
	for _, note := range notes {
		log.Error("problem with the data partition", "error", note)
	}
	loadDrivers(log)
	m := &machine{release: version, log: log, logs: logs, problem: problem, changed: make(chan struct{}, 1)}
	m.trail = trail.Open(api.ConsoleTrailDir, "", consoleTrailBytes)
	go m.trail.Run(ctx)
	m.reportEncryption()
	m.report(api.AlarmNotHardened, "this host's kernel settings are not all hardened", setSysctls("/proc/sys"))
	site, host, _ := loadSite() // a machine that is not set up gets the rules for the zero values
	m.applyFirewall(site, host)
	go m.watchFreeSpace()
	m.mountGuestDisk()
	go m.watchdog.run()
	m.watchdog.take()
	m.resumeJoin(ctx)
	m.serveConsoles(ctx)
	go m.markGood(ctx)
	go func() { log.Error("the machine process stopped serving its API socket", "error", m.serve()) }()
	// The kernel kills the daemon when the thread that started it exits; see withParent.
	runtime.LockOSThread()
	for ctx.Err() == nil {
		m.runDaemon(ctx)
	}
	return ctx.Err()
}

// daemonCommand is the subcommand that starts the daemon. Only test builds change it; see faults.go.
var daemonCommand = "run"

// crashBackoff is the delay before restarting a daemon that ran for less than this time, for example because its
// configuration is invalid.
const crashBackoff = 5 * time.Second

// machine is the running appliance.
type machine struct {
	release string // the version and the commit of this program
	log     *slog.Logger
	logs    *logFile
	trail   *trail.Trail  // of the console; the daemon copies its entries
	changed chan struct{} // signals that the setup has changed
	problem error         // why the data partition is unusable; if set, all changes are lost at the next boot

	watchdog bridgedWatchdog
	ports    []*consolePort
	rescuing sync.Mutex // held while a port waits for the power button

	settingUp    sync.Mutex             // held while `site create` or `site join` runs
	setupHint    atomic.Pointer[string] // extends the greeting of a machine without a site
	daemonWanted atomic.Bool            // the machine is set up, and keeps its daemon running
}

// runDaemon sets up the networks and runs the daemon until it ends or the
// configuration changes. Without a configuration it waits for one.
func (m *machine) runDaemon(ctx context.Context) {
	c, err := readConfig(configFile)
	if err == nil {
		_, _, err = config.LoadLocal(config.DefaultHostFile)
	}
	if m.daemonWanted.Store(err == nil); err != nil {
		m.log.Info("this host belongs to no site yet; set it up at the console", "missing", err)
		select {
		case <-m.changed:
		case <-ctx.Done():
		}
		return
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	followSite(ctx, loadSite, m.siteSettings(c))
	if c.Softdog {
		m.report(api.AlarmNoWatchdogDriver, "this host cannot load its watchdog", loadSoftdog())
	}
	m.mountGuestDisk()       // the disk may have been attached since boot
	_, host, _ := loadSite() // if that fails, the daemon asks its peers for the configuration
	go func() {
		select {
		case <-m.changed:
			stop()
		case <-ctx.Done():
		}
	}()
	daemon := exec.CommandContext(ctx, program, daemonCommand, "--no-console", "--host", c.Name)
	daemon.Stdout, daemon.Stderr = m.logs, m.logs
	daemon.Cancel = func() error { return daemon.Process.Signal(os.Interrupt) }
	daemon.WaitDelay = 2 * time.Second
	daemon.SysProcAttr = withParent()
	if daemonPets(host.Watchdog) {
		m.watchdog.release()
	}
	began := time.Now()
	err = daemon.Run()
	m.log.Warn("the daemon exited and will be restarted", "error", err)
	m.watchdog.take()
	if time.Since(began) < crashBackoff {
		time.Sleep(crashBackoff)
	}
	time.Sleep(restartDelay)
}

// mountGuestDisk mounts the guests' disk if it is attached, and logs any error.
func (m *machine) mountGuestDisk() {
	if err := mountGuests(); err != nil {
		m.log.Error("cannot mount the guests' disk", "error", err)
	}
}

// command runs a program with the given standard input. If the program fails, the error includes its output.
func command(input string, name string, args ...string) error {
	cmd := exec.Command(name, args...)
	cmd.Stdin = strings.NewReader(input)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", name, err, strings.TrimSpace(string(out)))
	}
	return nil
}
