package main

import (
	"errors"
	"fmt"
	"slices"

	"bumpless/appliance/testbed/refsite"
)

func (m *menu) cutPower(args []string) error {
	host := args[0]
	if m.cut[host] {
		return fmt.Errorf("%s is already off; `restore %[1]s` switches it on", host)
	}
	m.cut[host] = true
	if err := m.report(m.site.PowerCut(host), "%s has lost its power", host); err != nil {
		return err
	}
	if host == m.page {
		m.printf("Its web page is gone too.")
		m.execute("web")
	}
	return nil
}

func (m *menu) restorePower(args []string) error {
	host := args[0]
	if !m.cut[host] {
		return fmt.Errorf("%s already has power", host)
	}
	delete(m.cut, host)
	return m.report(m.boot(host), "%s has power again", host)
}

// boot switches a host on. That connects all its cables, so boot pulls the user's cables again.
func (m *menu) boot(host string) error {
	if err := m.site.PowerOn(host); err != nil {
		return errors.Join(err, m.site.PowerCut(host)) // tend tries again
	}
	var errs []error
	for _, name := range aCable.values {
		if m.isPulled(host, name) {
			errs = append(errs, m.site.setCable(host, networks[name], false))
		}
	}
	return errors.Join(errs...)
}

func (m *menu) isPulled(host, name string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.pulled[cable{host, name}]
}

func (m *menu) setCable(host, name string, plugged bool) error {
	state := map[bool]string{true: "plugged in", false: "pulled"}[plugged]
	if m.isPulled(host, name) != plugged {
		return fmt.Errorf("the cable %s of %s is already %s", name, host, state)
	}
	if m.site.On(host) { // a host without power has no ports
		if err := m.site.setCable(host, networks[name], plugged); err != nil {
			return err
		}
	}
	m.mu.Lock()
	m.pulled[cable{host, name}] = !plugged
	m.mu.Unlock()
	m.logf("the cable %s of %s is %s", name, host, state)
	return nil
}

func (m *menu) hang(args []string) error {
	guest := args[0]
	if m.site.publisher(guest) == "" {
		return fmt.Errorf("%s is already silent; wait until it publishes again", guest)
	}
	return m.report(m.site.Hang(guest), "the application of %s hangs", guest)
}

// bestHost returns the first of the candidates that has power and the most LAN cables.
func (m *menu) bestHost(candidates ...string) string {
	rank := func(host string) int {
		if !m.site.On(host) {
			return -1
		}
		lans := 0
		for _, name := range []string{"lan-a", "lan-b"} {
			if !m.isPulled(host, name) {
				lans++
			}
		}
		return lans
	}
	return slices.MaxFunc(candidates, func(a, b string) int { return rank(a) - rank(b) })
}

// reachableHost returns the host to which the laptop connects. It is safe for concurrent use.
func (m *menu) reachableHost() string { return m.bestHost(refsite.Hosts...) }

// printLink prints a login link. It prefers the witness, whose page outlasts the failures of both servers.
func (m *menu) printLink() error {
	host := m.bestHost(refsite.Witness, refsite.HostA, refsite.HostB)
	if !m.site.On(host) {
		return errors.New("no host has power; type `restore HOST`, and then `web`")
	}
	web, err := m.site.webLink(host)
	if err != nil {
		return err
	}
	m.page = host
	m.printf("Open the web page of %s. The browser warns of its self-signed certificate.\n\n    %s\n\n"+
		"The link logs you in once, within %d s. Type `web` for a new link.", host, web.Link, web.ValidS)
	return nil
}

// tend boots the hosts that their watchdogs have reset, prints the changes on the station bus, and drops old
// recordings.
func (m *menu) tend() {
	errs := []error{m.site.forget()}
	for _, host := range refsite.Hosts {
		if !m.cut[host] && !m.site.On(host) {
			errs = append(errs, m.report(m.boot(host), "%s was reset by its watchdog, and boots", host))
		}
	}
	for _, guest := range refsite.Guests {
		switch host := m.site.publisher(guest); host {
		case m.publishers[guest]:
		case "":
			m.publishers[guest] = host
			m.logf("station bus: %s is silent", guest)
		default:
			m.publishers[guest] = host
			m.logf("station bus: %s publishes from %s", guest, host)
		}
	}
	if err := errors.Join(errs...); err == nil {
		m.problem = ""
	} else if err.Error() != m.problem {
		m.problem = err.Error()
		m.printf("error: %v", err)
	}
}
