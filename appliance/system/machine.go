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

	"bumpless/appliance/config"
	"bumpless/appliance/system/replace"
)

// Folders of the appliance. The root file system is read-only; /etc/bumpless and
// /var are links into the data partition.
const (
	dataDir   = "/data"
	configDir = "/etc/bumpless"
)

// Machine prepares the host, and runs the daemon once the host belongs to a site.
// A step that fails is reported, and the others go on: the console must come up.
func Machine(ctx context.Context, version string) error {
	mountAll()
	var notes []error
	problem := mountData(func(note error) { notes = append(notes, note) })
	logs := openLog(dataDir + "/log")
	go logs.keep()
	log := slog.New(slog.NewTextHandler(logs, nil))
	log.Info("the appliance starts", "version", version)
	go copyKernelLog(log)
	if problem != nil {
		notes = append(notes, problem)
	}
	for _, note := range notes {
		log.Error("data partition", "error", note)
	}
	noteProtection(log)
	loadDrivers(log)
	m := &machine{log: log, logs: logs, problem: problem, changed: make(chan struct{}, 1)}
	go m.keepRoom()
	m.plugIn()
	go m.watchdog.run()
	m.watchdog.take()
	m.awaitPlace(ctx)
	m.serveConsoles(ctx)
	go m.bless(ctx)
	go func() { log.Error("this machine's socket", "error", m.serve()) }()
	// The daemon ends with the thread that started it (withParent).
	runtime.LockOSThread()
	for ctx.Err() == nil {
		m.runDaemon(ctx)
	}
	return ctx.Err()
}

// daemonVerb of the program. Only releases that are built for tests have another one
// (faults.go).
var daemonVerb = "run"

// hopeless: a daemon that ends sooner, with a wrong site file for example, is not
// started again at once.
const hopeless = 5 * time.Second

// machine is the running appliance.
type machine struct {
	log     *slog.Logger
	logs    *logFile
	changed chan struct{} // the configuration was changed
	problem error         // of the data partition: what is set up now is lost at the next start

	watchdog bridgedWatchdog
	ports    []*consolePort
	rescuing sync.Mutex // held while a port waits for the power button

	// Of a new machine: the code that its console shows, and what ends its waiting for a partner.
	code    replace.Code
	settled context.CancelFunc
	// replacing is the new machine that this one sets up, if it does.
	replacing atomic.Pointer[replacement]
}

// runDaemon sets up the networks and runs the daemon until it ends or the
// configuration changes. Without a configuration it waits for one.
func (m *machine) runDaemon(ctx context.Context) {
	c, err := readConfig(configFile)
	if err == nil {
		_, _, err = config.LoadLocal(config.DefaultHostFile)
	}
	if err != nil {
		m.log.Info("this host belongs to no site yet: set it up at the console", "missing", err)
		select {
		case <-m.changed:
		case <-ctx.Done():
		}
		return
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	followSite(ctx, belongs, m.siteSettings(c))
	m.plugIn()              // since the start
	_, host, _ := belongs() // if that fails, the daemon asks its peers for the configuration
	go func() {
		select {
		case <-m.changed:
			stop()
		case <-ctx.Done():
		}
	}()
	daemon := exec.CommandContext(ctx, program, daemonVerb, "--no-console", "--host", c.Name)
	daemon.Stdout, daemon.Stderr = m.logs, m.logs
	daemon.Cancel = func() error { return daemon.Process.Signal(os.Interrupt) }
	daemon.WaitDelay = 2 * time.Second
	daemon.SysProcAttr = withParent()
	if petted(host.Watchdog) {
		m.watchdog.leave()
	}
	began := time.Now()
	err = daemon.Run()
	m.log.Warn("the daemon has ended and is started again", "error", err)
	m.watchdog.take()
	if time.Since(began) < hopeless {
		time.Sleep(hopeless)
	}
	time.Sleep(againAfter)
}

// plugIn the guests' disk, if it is there.
func (m *machine) plugIn() {
	if err := mountGuests(); err != nil {
		m.log.Error("guests", "error", err)
	}
}

// forwardLog to the site's syslog server, if it has one, until ctx ends.
func (m *machine) forwardLog(ctx context.Context, site config.Site, host config.Host) {
	if site.Syslog == "" {
		m.logs.forward(nil)
		return
	}
	s, err := newSyslog(site.Syslog, host.Name, site.PKIDir)
	if err != nil {
		m.log.Error("the log stays here", "error", err)
		return
	}
	m.logs.forward(s)
	go s.run(ctx, m.log)
}

// command runs a tool of the root file system, and returns what it said in its
// error.
func command(input string, name string, args ...string) error {
	cmd := exec.Command(name, args...)
	cmd.Stdin = strings.NewReader(input)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", name, err, strings.TrimSpace(string(out)))
	}
	return nil
}
