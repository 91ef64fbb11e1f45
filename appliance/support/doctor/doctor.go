// Package doctor checks a machine against the site's configuration, before the daemon's first start or at any later
// time. The daemon repeats some of the checks, and raises alarms for their findings; see Sources.
//
// Each check has its own file. It reads facts about the machine into a struct, and a pure function turns them into
// findings. A check changes nothing on the machine. In particular, it never opens the watchdog device, because that
// would arm the watchdog.
package doctor

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/migrate/link"
)

// Options selects the machine that Run checks.
type Options struct {
	Site   config.Site
	Host   string // this machine's name in the configuration
	Socket string // unix socket of this host's daemon
}

// machine is the host that is being checked.
type machine struct {
	site   config.Site
	self   config.Host
	socket string
	peers  func() map[string]peer // the other hosts' responses; queried only once
}

// check is one named check. Its findings are discarded if it exceeds its time limit, because a hung file system can
// block it forever.
type check struct {
	name  string
	limit time.Duration
	run   func(ctx context.Context) []Finding
}

// localTimeout is the time limit of checks that read only this machine. remoteTimeout is the limit of checks that wait
// for other hosts.
const (
	localTimeout  = 5 * time.Second
	remoteTimeout = 15 * time.Second
)

// Run runs all checks for the host's role concurrently. It returns an error unless it runs as root, because other users
// cannot see which processes use a device.
func Run(ctx context.Context, o Options) (Report, error) {
	if os.Geteuid() != 0 {
		return Report{}, errors.New("check this host: only root can read all that is checked: run it as root")
	}
	self, ok := o.Site.Host(o.Host)
	if !ok {
		return Report{}, fmt.Errorf("check host %s: the configuration has no such host", o.Host)
	}
	m := &machine{site: o.Site, self: self, socket: o.Socket}
	asking, cancel := context.WithTimeout(ctx, remoteTimeout)
	defer cancel()
	m.peers = sync.OnceValue(func() map[string]peer { return m.askPeers(asking) })
	checks := m.checks()
	found := make([][]Finding, len(checks))
	var wait sync.WaitGroup
	for i, c := range checks {
		wait.Add(1)
		go func() { defer wait.Done(); found[i] = c.runWithLimit(ctx) }()
	}
	wait.Wait()
	all := forRole(self.Role, slices.Concat(found...))
	sortFindings(all)
	r := Report{Site: o.Site.Site, Host: o.Host}
	for _, f := range all {
		r.Findings = append(r.Findings, api.Finding{
			Check: f.Check, Severity: f.Severity, Summary: f.Summary, Impact: f.Impact, Remedy: f.Remedy,
			Alarm: f.Check == alarmsCheck && f.Severity != Critical,
		})
	}
	return r, ctx.Err()
}

// forRole downgrades critical findings on a witness to warnings. A witness runs no guests, so its failure only removes
// one vote from the Raft quorum.
func forRole(role string, list []Finding) []Finding {
	for i := range list {
		if role == config.Witness && list[i].Severity == Critical {
			list[i].Severity = Warning
		}
	}
	return list
}

// alarmsCheck is the name of the check that names the daemon's alarms.
const alarmsCheck = "alarms"

// monitored returns the checks that the daemon repeats. The other checks disturb the host or its LANs, or examine what
// only an installation changes.
func (m *machine) monitored() []check {
	return []check{
		{"certificates", localTimeout, m.checkCertificates},
		{"clock", localTimeout, m.checkSynchronisation},
		{"watchdog", localTimeout, m.checkSoftdog},
		{"appliance", localTimeout, func(context.Context) []Finding { return checkAppliance(api.MachineFaults) }},
	}
}

// Source is a check as a source of alarms for the daemon.
type Source struct {
	current func() check // for the current configuration
}

// Sources returns the checks that the daemon of the named host repeats.
func Sources(cfg *config.Live, host string) (list []Source) {
	current := func() []check { return (&machine{site: cfg.Current().Site, self: cfg.Host(host)}).monitored() }
	for i := range current() {
		list = append(list, Source{func() check { return current()[i] }})
	}
	return list
}

// Name returns the name of the check.
func (s Source) Name() string { return s.current().name }

// Read runs the check, and returns the alarms of its findings. The error states what could not be checked.
func (s Source) Read(ctx context.Context) (alarms []api.Alarm, err error) {
	for _, f := range s.current().run(ctx) {
		if f.raises != nil {
			alarms = append(alarms, api.NewAlarm(f.raises, api.Subject{Component: f.component}, f.Summary))
		} else if f.Severity == NotChecked {
			err = errors.New(f.Impact)
		}
	}
	return alarms, err
}

func (m *machine) checks() []check {
	list := []check{
		{"addresses", localTimeout, m.checkAddresses},
		{"lans", remoteTimeout, m.checkLANs},
		{"clock", remoteTimeout, m.checkClock},
		{"storage", localTimeout, m.checkStorage},
		{"console", localTimeout, m.checkConsole},
		{"daemon", localTimeout, m.checkDaemon},
		{alarmsCheck, localTimeout, m.checkAlarms},
	}
	list = append(list, m.monitored()...)
	if m.self.Role != config.Server {
		return list
	}
	list = append(list, check{"bus", localTimeout, m.checkBus}, check{"watchdog", localTimeout, m.checkWatchdog},
		check{"guests", localTimeout, m.checkGuests})
	if m.self.Hypervisor == config.XenHypervisor { // dom0 sees only its own CPUs and memory
		return append(list, check{"xen", localTimeout, m.checkXen}, check{"cpus", localTimeout, m.checkXenCPUs})
	}
	return append(list, check{"memory", localTimeout, m.checkMemory}, check{"cpus", remoteTimeout, m.checkCPUs},
		check{"limits", localTimeout, m.checkLimits},
		check{"realtime", localTimeout, m.checkRealtime}, check{"qemu", remoteTimeout, m.checkQEMU})
}

// Names returns the names of all checks, as they appear in Finding.Check.
func Names() (names []string) {
	for _, hypervisor := range []string{config.QEMUHypervisor, config.XenHypervisor} {
		for _, c := range (&machine{self: config.Host{Role: config.Server, Hypervisor: hypervisor}}).checks() {
			if !slices.Contains(names, c.name) {
				names = append(names, c.name)
			}
		}
	}
	return names
}

var errTimeout = errors.New("the check timed out")

// runWithLimit runs the check with its time limit, and labels the findings with the check's name.
func (c check) runWithLimit(ctx context.Context) []Finding {
	limited, cancel := context.WithTimeout(ctx, c.limit)
	defer cancel()
	done := make(chan []Finding, 1)
	go func() { done <- c.run(limited) }()
	var found []Finding
	// Allow an extra second, so that a check that honours its context can return partial findings.
	timer := time.NewTimer(c.limit + time.Second)
	defer timer.Stop()
	select {
	case found = <-done:
	case <-ctx.Done():
	case <-timer.C:
		found = []Finding{notChecked("no answer within "+c.limit.String(), errTimeout,
			remedy(
				"check `dmesg` for a disk or a network file system that hangs",
				readLog+", and look for a disk that hangs"))}
	}
	for i := range found {
		found[i].Check = c.name
	}
	return found
}

// certificates returns the paths of this host's certificate, its key and the CA certificate.
func (m *machine) certificates() link.Files {
	at := func(file string) string { return filepath.Join(m.site.PKIDir, file) }
	return link.Files{Cert: at(m.self.Name + ".crt"), Key: at(m.self.Name + ".key"), CA: at("ca.crt")}
}

func (m *machine) tls() (*tls.Config, error) { return m.certificates().Load() }
