package main

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/testbed"
	"bumpless/appliance/testbed/refsite"
	"bumpless/appliance/testbed/station"
)

// webLink returns a link that logs the engineer in at a host's web page.
func (s *story) webLink(host string) (string, error) {
	web, err := s.site.WebLink(s.ctx, host)
	return web.Link, err
}

// watch connects the control centre to every channel of a host.
func (s *story) watch(host string) (w *station.Watcher, err error) {
	err = s.await("the front ends of "+host, time.Second, func() error {
		link, err := s.webLink(host)
		if err == nil {
			w, err = s.site.Centre.Watch(s.ctx, host, refsite.Management(host), link, s.site.Certificate())
		}
		return err
	})
	return w, err
}

// awaitChannels waits until every channel shows that the alarm is active, or that it is cleared.
func (s *story) awaitChannels(w *station.Watcher, alarm string, active bool) error {
	var names []string
	for _, c := range w.Channels() {
		if err := s.await(c.Name, 200*time.Millisecond, func() error { return c.Expect(s.ctx, alarm, active) }); err != nil {
			return err
		}
		names = append(names, c.Name)
	}
	s.logf("%s is %s in %s", alarm, map[bool]string{true: "raised", false: "cleared"}[active], strings.Join(names, ", "))
	return nil
}

// cable pulls one cable, and follows its alarm on every channel of another host.
func (s *story) cable() error {
	s.via = refsite.HostA
	w, err := s.watch(refsite.HostA)
	if err != nil {
		return err
	}
	defer w.Close()
	s.logf("the cable of %s in LAN B is pulled; the control centre watches %s", refsite.HostB, refsite.HostA)
	if err := s.site.Bed.Cut(refsite.HostB, testbed.LANB); err != nil {
		return err
	}
	// The site shows one alarm for a cable. Its id depends on whether the host's port notices the lost link.
	var cause api.Alarm
	err = s.awaitStatus("the alarm about the cable", func(status api.Status) error {
		alarms := slices.DeleteFunc(status.Alarms, func(a api.Alarm) bool { return a.Latched })
		if len(alarms) != 1 || alarms[0].Subject.Host != refsite.HostB {
			return fmt.Errorf("the alarms are %+v; want one about %s", alarms, refsite.HostB)
		}
		cause = alarms[0]
		return nil
	})
	alarm := fmt.Sprint(cause.ID, " ", cause.Subject)
	return inSequence(
		func() error { return err },
		func() error { return s.awaitChannels(w, alarm, true) },
		func() error { return s.fault("while the cable is pulled", 2) },
		s.screenshot,
		func() error {
			s.logf("the cable is plugged in again")
			return s.site.Bed.Heal(refsite.HostB, testbed.LANB)
		},
		func() error { return s.awaitChannels(w, alarm, false) },
		func() error { return s.decodeMMS(w.Gateway, cause.ID) },
	)
}

// decodeMMS has tshark decode the gateway's whole exchange, and find the alarm in it.
func (s *story) decodeMMS(g *station.Gateway, id api.AlarmID) error {
	pcap := filepath.Join(s.options.Out, s.options.name()+"-mms.pcap")
	texts, err := g.Decode(s.ctx, pcap)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(texts, func(text string) bool { return strings.HasPrefix(text, string(id)+";") }) {
		return fmt.Errorf("tshark does not find %s in the reports of %s, only %q", id, pcap, texts)
	}
	s.logf("tshark decodes %s with nothing malformed, and finds %s in a report", pcap, id)
	return nil
}

// screenshot saves a picture of the web page if the flag -screenshot asks for it.
func (s *story) screenshot() error {
	if s.options.screenshot == "" {
		return nil
	}
	b, err := station.OpenBrowser(s.ctx)
	if err != nil {
		return err
	}
	defer b.Close()
	link, err := s.webLink(s.via)
	if err != nil {
		return err
	}
	return inSequence(
		func() error { return b.LogInWithLink(link) },
		b.AwaitLive,
		func() error { return b.Screenshot(s.options.screenshot) },
	)
}

// announceWebPage prints how the user can watch the site. The page is the witness's, which the demo never switches off.
func (s *story) announceWebPage() {
	if s.options.image == "" {
		s.logf("watch the site at https://%s as %s, with the password %s (the browser warns of the certificate)",
			s.options.webPort.Addr(), refsite.Visitor, s.site.VisitorPassword)
	}
}

// frontendsKilled tests all channels, and then kills their processes again and again, for longer than the failover
// delay.
func (s *story) frontendsKilled() error {
	packages := s.site.Machines.(*refsite.Packages)
	delay, err := s.failoverDelay()
	if err != nil {
		return err
	}
	if err := s.do("alarm", "test"); err != nil {
		return err
	}
	s.logf("the front ends' processes of all hosts are killed twice a second; no host may lose its lease")
	killed, shortest := 0, delay.Seconds()
	for end := s.now().Add(delay + delay/2); s.now().Before(end) && s.ctx.Err() == nil; s.sleep(time.Second / 2) {
		for _, host := range refsite.Hosts {
			n, err := packages.KillFrontends(host)
			if killed += n; err != nil {
				return err
			}
		}
		for _, s.via = range []string{refsite.HostB, refsite.HostA} {
			status, err := s.status()
			if shortest = min(shortest, status.LeaseLeftS); err != nil || shortest <= 0 {
				return errors.Join(err, fmt.Errorf("%s has no lease", s.via))
			}
		}
	}
	if s.logf("%d processes were killed; a lease never had less than %.1f s left", killed, shortest); killed == 0 {
		return errors.New("no front end was running")
	}
	w, err := s.watch(refsite.HostA)
	if err != nil {
		return err
	}
	w.Close()
	return nil
}
