// Package doctor checks a machine against the site file: before the daemon's first
// start, and at any time later.
//
// Each check has a file of its own. It reads the machine into a struct of facts, and
// a pure function makes findings of them. A check changes nothing on the machine; in
// particular it never opens the watchdog's device, which would arm it.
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

// Options of a check-up.
type Options struct {
	Site   config.Site
	Host   string // this machine's name in the site file
	Socket string // of this host's daemon
}

// machine that is checked.
type machine struct {
	site   config.Site
	self   config.Host
	socket string
	peers  func() map[string]peer // other hosts, as their daemons describe them; asked once
}

// check is one of them. It has the time limit, and what it found is dropped when it
// takes longer: a file system that does not answer blocks for ever.
type check struct {
	name  string
	limit time.Duration
	run   func(ctx context.Context) []Finding
}

// quick bounds checks that read this machine only, remote those that wait for other
// hosts.
const (
	quick  = 5 * time.Second
	remote = 15 * time.Second
)

// Run makes all checks that the host's role needs, side by side. It needs root: others
// do not see who uses a device, and would take it for free.
func Run(ctx context.Context, o Options) (Report, error) {
	if os.Geteuid() != 0 {
		return Report{}, errors.New("check this host: only root can read all that is checked: run it as root")
	}
	self, ok := o.Site.Host(o.Host)
	if !ok {
		return Report{}, fmt.Errorf("check host %s: the site file does not name it", o.Host)
	}
	m := &machine{site: o.Site, self: self, socket: o.Socket}
	asking, cancel := context.WithTimeout(ctx, remote)
	defer cancel()
	m.peers = sync.OnceValue(func() map[string]peer { return m.askPeers(asking) })
	checks := m.checks()
	found := make([][]Finding, len(checks))
	var wait sync.WaitGroup
	for i, c := range checks {
		wait.Add(1)
		go func() { defer wait.Done(); found[i] = c.within(ctx) }()
	}
	wait.Wait()
	r := Report{Site: o.Site.Site, Host: o.Host}
	for _, list := range found {
		r.Findings = append(r.Findings, list...)
	}
	r.Findings = forRole(self.Role, dropRepeated(r.Findings))
	sortFindings(r.Findings)
	return r, ctx.Err()
}

// forRole: a witness runs no guest, so that its faults cost the site a vote.
func forRole(role string, list []Finding) []Finding {
	for i := range list {
		if role == config.Witness && list[i].Severity == Critical {
			list[i].Severity = Warning
		}
	}
	return list
}

// dropRepeated removes the daemon's alarms about a topic on which another check has found a problem.
func dropRepeated(list []Finding) []Finding {
	return slices.DeleteFunc(slices.Clone(list), func(f Finding) bool {
		return f.Check == daemonCheck && f.topic != "" &&
			slices.ContainsFunc(list, func(g Finding) bool { return g.Check != daemonCheck && g.topic == f.topic })
	})
}

const certificateTopic = "certificate"

func bridgeTopic(name string) string { return "bridge " + name }

// alarmTopic returns the topic of a, or "" if no check examines the same condition.
func alarmTopic(a api.Alarm) string {
	switch a.ID {
	case api.AlarmBridgeSilences, api.AlarmBridgeDelays, api.AlarmBridgeLosesFrames:
		return bridgeTopic(a.Subject.Component)
	case api.AlarmCertificateEnds, api.AlarmCertificateEnded, api.AlarmClockOutside:
		return certificateTopic
	}
	return ""
}

const daemonCheck = "daemon"

func (m *machine) checks() []check {
	list := []check{
		{"addresses", quick, m.checkAddresses},
		{"lans", remote, m.checkLANs},
		{"clock", remote, m.checkClock},
		{"certificates", quick, m.checkCertificates},
		{"storage", quick, m.checkStorage},
		{"console", quick, m.checkConsole},
		{daemonCheck, quick, m.checkDaemon},
	}
	if m.self.Role != config.Server {
		return list
	}
	list = append(list, check{"bus", quick, m.checkBus}, check{"watchdog", quick, m.checkWatchdog}, check{"guests", quick, m.checkGuests})
	if m.self.Hypervisor == config.XenHypervisor { // this system sees its own CPUs and memory only
		return append(list, check{"xen", quick, m.checkXen}, check{"cpus", quick, m.checkXenCPUs})
	}
	return append(list, check{"memory", quick, m.checkMemory}, check{"cpus", remote, m.checkCPUs}, check{"limits", quick, m.checkLimits},
		check{"realtime", quick, m.checkRealtime}, check{"qemu", remote, m.checkQEMU})
}

// Names of all checks, as findings bear them.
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

var errTime = errors.New("it took too long")

// within the check's limit; its findings bear its name.
func (c check) within(ctx context.Context) []Finding {
	limited, cancel := context.WithTimeout(ctx, c.limit)
	defer cancel()
	done := make(chan []Finding, 1)
	go func() { done <- c.run(limited) }()
	var found []Finding
	// A check that ends with its context has some time to say what it knows.
	timer := time.NewTimer(c.limit + time.Second)
	defer timer.Stop()
	select {
	case found = <-done:
	case <-ctx.Done():
	case <-timer.C:
		found = []Finding{notChecked("no answer within "+c.limit.String(), errTime, "look for a disk or a network file system that does not answer: `dmesg`")}
	}
	for i := range found {
		found[i].Check = c.name
	}
	return found
}

// certificates of this host, by which its daemon proves itself.
func (m *machine) certificates() link.Files {
	at := func(file string) string { return filepath.Join(m.site.PKIDir, file) }
	return link.Files{Cert: at(m.self.Name + ".crt"), Key: at(m.self.Name + ".key"), CA: at("ca.crt")}
}

func (m *machine) tls() (*tls.Config, error) { return m.certificates().Load() }
