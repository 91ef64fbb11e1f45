package main

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/testbed"
	"bumpless/appliance/testbed/observer"
	"bumpless/appliance/testbed/refsite"
	"bumpless/ha/replicated"
)

// step is one part of the story. It begins with a healthy site. After run, the story waits until the site is healthy
// again, and then evaluates the step by what the listener has recorded. Unless run sets story.allowed, every guest must
// have kept running, with no blackout longer than its budget.
type step struct {
	name, title string
	run         func(*story) error
	demo        bool   // `make demo` runs it too
	always      bool   // it runs whatever ONLY selects
	optional    bool   // it runs only if ONLY names it
	readOnly    bool   // it does not change the site
	notOnImage  string // why the step cannot run on the appliance image
}

// steps lists the steps in sequence.
var steps = []step{{
	name: "install", title: "install the site and add the vendors' guests",
	run: (*story).install, demo: true, always: true,
}, {
	name: "commission", title: "commission the site, and get a signed acceptance report",
	run: (*story).commission,
}, {
	name: "support", title: "save a support bundle, and search it for secrets",
	run: (*story).supportBundle, readOnly: true,
}, {
	name: "maintenance", title: "take host-a out of service for maintenance, and return it",
	run: (*story).maintenance, demo: true,
}, {
	name: "cable", title: "a cable is pulled, and the control centre learns of it on every channel",
	run: (*story).cable, demo: true,
}, {
	name: "frontends", title: "all channels are tested, and their processes are killed",
	run:        (*story).frontendsKilled,
	notOnImage: "the appliance has no shell",
}, {
	name: "load", title: "compare moves with and without load on the front ends (only if named)",
	run: (*story).movesUnderLoad, optional: true,
}, {
	name: "hung", title: "a protection hangs",
	run: (*story).hung, demo: true,
}, {
	name: "panic", title: "a protection's kernel panics",
	run: (*story).panicked,
}, {
	name: "disk", title: "a server's disk is failing, and its guests leave from warm standbys",
	run: (*story).failingDisk, demo: true,
}, {
	name: "power", title: "a server loses its power",
	run: (*story).powerCut, demo: true,
}, {
	name: "drill", title: "a drill proves the restart of a protection",
	run: (*story).drill, demo: true,
}, {
	name: "daemon", title: "a server's daemon is killed and stays down",
	run:        (*story).daemonKilled,
	notOnImage: "the appliance has no shell, and restarts its daemon",
}, {
	name: "lans", title: "both LANs are down",
	run: (*story).lansDown,
}, {
	name: "blackout", title: "all hosts lose their power, and at first only host-a returns",
	run: (*story).allPowerCut,
}, {
	name: "update", title: "update the whole site",
	run: (*story).update,
}, {
	name: "restore", title: "back the site up, wipe the disks of all hosts, and restore the site",
	run:        (*story).restore,
	notOnImage: "the test bed cannot install an emulated machine a second time",
}, {
	name: "records", title: "verify the signed records, and compare their figures with the listener's",
	run: (*story).verifyRecords, demo: true, always: true, readOnly: true,
}}

func listSteps(out io.Writer) {
	fmt.Fprintln(out, "\nmake acceptance ONLY=STEP,STEP (* also in make demo; install and records always run)")
	for _, st := range steps {
		symbol := " "
		if st.demo {
			symbol = "*"
		}
		fmt.Fprintf(out, "%s %-15s %s\n", symbol, st.name, st.title)
	}
}

// selectSteps returns the steps to run, and those that are omitted because they cannot run on the image. only is a
// comma-separated list of names; "" selects all steps, or all of the demo.
func selectSteps(only string, demo, onImage bool) (selected, omitted []step, err error) {
	names := strings.FieldsFunc(only, func(r rune) bool { return r == ',' })
	for _, name := range names {
		i := slices.IndexFunc(steps, func(st step) bool { return st.name == name })
		if i < 0 {
			return nil, nil, fmt.Errorf("there is no step %q; `make help` lists the steps", name)
		}
		if onImage && steps[i].notOnImage != "" {
			return nil, nil, fmt.Errorf("step %s cannot run on the image: %s", name, steps[i].notOnImage)
		}
	}
	for _, st := range steps {
		switch wanted := st.always || slices.Contains(names, st.name) || len(names) == 0 && !st.optional && (st.demo || !demo); {
		case wanted && onImage && st.notOnImage != "":
			omitted = append(omitted, st)
		case wanted:
			selected = append(selected, st)
		}
	}
	return selected, omitted, nil
}

func (s *story) install() error {
	s.allowed = allowance{restarts: refsite.Guests, unprotected: true}
	s.logf("two servers and a witness are set up; the engineer's laptop has the vendors' qcow2 images, their")
	s.logf("libvirt XML and the station's SCD file")
	stop := s.every(time.Second, s.reminder("the hosts to boot and be set up"))
	err := s.site.Start(s.ctx, s.operator())
	stop()
	if err != nil {
		return err
	}
	s.announceWebPage()
	s.logf("the engineer adds the guests, lets the site restart a hung protection, and replicates the gateway's disk")
	added := s.now()
	if err := s.site.AddGuests(s.ctx, s.via, s.do); err != nil {
		return err
	}
	s.logf("the guests boot through UEFI, under emulation")
	for _, guest := range refsite.Guests {
		if err := s.awaitBoot(guest, added); err != nil {
			return err
		}
	}
	return errors.Join(s.awaitStatus("the site to be healthy", healthy), s.do("status"))
}

// awaitDaemon waits until the host's daemon answers the laptop.
func (s *story) awaitDaemon(host string) error { return s.site.AwaitDaemon(s.ctx, s.operator(), host) }

func (s *story) operator() refsite.Operator { return refsite.Operator{Do: s.do, Await: s.await} }

// healthy accepts the status of a site that has no problem.
var healthy = refsite.Healthy

// acknowledge shows and acknowledges the latched alarms, which report past events.
func (s *story) acknowledge() error {
	status, err := s.status()
	if err != nil || !slices.ContainsFunc(status.Alarms, func(a api.Alarm) bool { return a.Latched }) {
		return err
	}
	return inSequence(s.command("alarm", "list"), s.command("alarm", "ack", "--all"))
}

// settle waits until the site is as every step finds it: all guests publish, the protections are on different servers,
// and the site reports no problem. Both protections must then trip.
func (s *story) settle() error {
	if err := s.awaitApart(); err != nil {
		return err
	}
	if err := s.awaitStatus("the site to be healthy again", healthy); err != nil {
		return err
	}
	if err := s.acknowledge(); err != nil {
		return err
	}
	// A pass that is in progress may have begun before the step ended, so wait for the one after it.
	before := map[string]observer.Sighting{}
	for _, guest := range refsite.Guests {
		before[guest] = s.last(guest)
	}
	if err := s.fault("on the healthy site", 2); err != nil {
		return err
	}
	for _, guest := range refsite.Guests {
		was := before[guest].Report
		err := s.awaitBus(guest+" to verify its memory and its disk", guest, func(x observer.Sighting) bool {
			if x.Report.BootID != was.BootID {
				return true // the counters have restarted; the step's check reports the boot
			}
			diskWorks := x.Report.DiskPasses >= was.DiskPasses+2 && x.Report.DiskWritten > was.DiskWritten
			return x.Report.VerifyPasses >= was.VerifyPasses+2 && (guest != refsite.Gateway || diskWorks)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// awaitApart waits until the protections publish from different servers.
func (s *story) awaitApart() error {
	return s.awaitBus("the protections to be on different servers", refsite.Main1, func(x observer.Sighting) bool {
		return x.Source != s.hostOf(refsite.Main2)
	})
}

// moving calls the functions, which cause moves, and injects a fault into the blackout of each protection's move.
func (s *story) moving(list ...func() error) error {
	defer s.injectDuringMoves()()
	return inSequence(list...)
}

// command returns a function that runs a bumpless command.
func (s *story) command(args ...string) func() error { return func() error { return s.do(args...) } }

// drain empties a host. The laptop connects to another host from then on.
func (s *story) drain(host string) error {
	s.via = other(host)
	return s.moving(s.command("host", "drain", host), func() error {
		if left := s.guestsOn(host, refsite.Guests); len(left) > 0 {
			return s.awaitOn(other(host), left...)
		}
		return nil
	})
}

// resume returns a host to service, and waits until the site has separated the protections.
func (s *story) resume(host string) error {
	return s.moving(s.command("host", "resume", host), s.awaitApart)
}

// commission omits the hang drills, because the test bed does not switch a host on after its watchdog has expired.
func (s *story) commission() error {
	s.allowed.restarts = refsite.Guests
	report, err := filepath.Abs(filepath.Join(s.options.Out, s.options.name()+"-report.html"))
	if err != nil {
		return err
	}
	args := []string{"site", "commission", "--yes", "--skip", "hang", "--out", report}
	if s.site.Clock.Slowdown > 1 { // the laptop's clock is not slowed
		args = append(args, "--wait", s.site.Clock.Real(15*time.Minute).String())
	}
	if err := s.moving(s.command(args...)); err != nil {
		return err
	}
	s.setup = &Setup{Commands: s.site.Commands + 1, TookS: s.seconds(s.now())}
	s.logf("%s", s.setup)
	return errors.Join(s.setup.check(), s.moving(s.awaitApart))
}

func (s *story) maintenance() error {
	if err := s.do("host", "drain", refsite.HostA, "--dry-run"); err != nil {
		return err
	}
	began := s.now()
	if err := s.drain(refsite.HostA); err != nil {
		return err
	}
	if err := s.awaitAlarm(began, api.AlarmGroupSharesHost); err != nil {
		return err
	}
	s.logf("%s is switched off for the work", refsite.HostA)
	if err := errors.Join(s.site.PowerCut(refsite.HostA), s.fault("while "+refsite.HostA+" is off", 2)); err != nil {
		return err
	}
	s.logf("%s is switched on again", refsite.HostA)
	if err := s.site.PowerOn(refsite.HostA); err != nil {
		return err
	}
	if err := s.awaitLease(refsite.HostA); err != nil {
		return err
	}
	return s.resume(refsite.HostA)
}

// awaitLease waits until a server that was just switched on has got a lease.
func (s *story) awaitLease(host string) error {
	on := s.now()
	return s.awaitStatus(host+" to rejoin the site", func(status api.Status) error {
		age := s.now().Sub(on).Seconds()
		for _, h := range status.Hosts {
			if h.Name == host && h.LastContactS != nil && *h.LastContactS < min(age, status.FailoverDelayS)/2 {
				return nil
			}
		}
		return fmt.Errorf("the hosts are %+v", status.Hosts)
	})
}

func (s *story) hung() error {
	s.allowed.restarts = []string{refsite.Main2}
	s.logf("the application of %s hangs; its kernel and its QEMU keep running", refsite.Main2)
	began := s.now()
	return inSequence(
		func() error { return s.site.Hang(refsite.Main2) },
		func() error { return s.awaitAlarm(began, api.AlarmGuestSilent) },
		func() error { return s.fault("while "+refsite.Main2+" hangs", 1) },
		s.command("status"),
		func() error { return s.refused("guest", "stop", refsite.Main1) },
		func() error { return s.awaitBoot(refsite.Main2, began) },
	)
}

func (s *story) panicked() error {
	s.allowed.restarts = []string{refsite.Main1}
	s.logf("the kernel of %s panics, and does not reboot by itself", refsite.Main1)
	began := s.now()
	return inSequence(
		func() error { return s.site.Panic(refsite.Main1) },
		func() error { return s.awaitAlarm(began, api.AlarmGuestPanicked) },
		func() error { return s.fault("while "+refsite.Main1+" is down", 1) },
		func() error { return s.awaitBoot(refsite.Main1, began) },
	)
}

func (s *story) failingDisk() error {
	host := refsite.HostB
	s.via = other(host)
	s.logf("the NVMe disk of %s reports that it wears out; the site warms standbys of its guests by itself", host)
	return s.moving(
		func() error { return s.site.SetDiskWarnings(host, testbed.DiskSpareLow) },
		func() error { return s.evacuate(host) },
		s.command("status"),
		func() error {
			s.logf("%s is empty, and its disk is repaired; it reports a better health after at most 20 s", host)
			return s.site.SetDiskWarnings(host, 0)
		},
		s.awaitApart,
	)
}

// evacuate waits for warm standbys of the host's guests, lets its disk fail, and checks that the moves use the
// standbys.
func (s *story) evacuate(host string) error {
	guests, standbys := s.guestsOn(host, refsite.Guests), map[string]string{}
	err := s.awaitStatus("warm standbys", func(status api.Status) error {
		for _, g := range status.Guests {
			if !slices.Contains(guests, g.Name) {
				continue
			}
			if g.Standby == nil || g.Standby.State != api.StandbyWarm {
				return fmt.Errorf("the standby of %s is %v", g.Name, g.Standby)
			}
			standbys[g.Name] = g.Standby.Report.ID
		}
		return nil
	})
	if err := errors.Join(err, s.do("status")); err != nil {
		return err
	}
	s.logf("the disk of %s becomes read-only; the site reads its sensors once a second", host)
	failed := s.now()
	if err := s.site.SetDiskWarnings(host, testbed.DiskReadOnly); err != nil {
		return err
	}
	if err := s.awaitOn(other(host), guests...); err != nil {
		return err
	}
	for _, guest := range guests {
		seen := s.site.Bus.Between(s.site.Guest(guest).Settings.GocbRef, failed, s.now())
		first := seen[slices.IndexFunc(seen, func(x observer.Sighting) bool { return x.Source != host })]
		s.logf("%s publishes from %s, %.2f s after the disk's failure", guest, first.Source, first.At.Sub(failed).Seconds())
	}
	return s.awaitStatus("the standbys to be the guests' instances", func(status api.Status) error {
		for _, g := range status.Guests {
			if id, ok := standbys[g.Name]; ok && replicated.MoveID(g.Name, g.Epoch) != id {
				return fmt.Errorf("%s runs as instance %d, and its standby was %s", g.Name, g.Epoch, id)
			}
		}
		return nil
	})
}

func (s *story) powerCut() error {
	host := s.hostOf(refsite.Gateway)
	protection := s.guestsOn(host, refsite.Protections)[0]
	s.via, s.allowed.restarts = other(host), []string{protection, refsite.Gateway}
	s.logf("%s loses its power; it runs %s and %s", host, protection, refsite.Gateway)
	cut := s.now()
	if err := errors.Join(s.site.PowerCut(host), s.fault("just after the power cut", 1)); err != nil {
		return err
	}
	s.logf("after the failover delay, %s starts on %s from the replica of its disk", refsite.Gateway, other(host))
	if err := errors.Join(s.awaitTakeover(refsite.Gateway, cut), s.do("status")); err != nil {
		return err
	}
	s.logf("%s has power again, and starts its protection", host)
	if err := s.site.PowerOn(host); err != nil {
		return err
	}
	return s.awaitBoot(protection, cut)
}

// awaitTakeover waits until the guest has read its disk on another host, and checks that no acknowledged write is lost.
func (s *story) awaitTakeover(guest string, cut time.Time) error {
	if err := s.awaitBoot(guest, cut); err != nil {
		return err
	}
	if err := s.awaitBus(guest+" to read its disk", guest, hasReadDisk); err != nil {
		return err
	}
	last, next, err := s.capture().takeover(guest, cut)
	if err != nil {
		return fmt.Errorf("the takeover of %s: %w", guest, err)
	}
	s.logf("%s had published %d acknowledged disk writes on %s, and finds %d on %s",
		guest, last.Report.DiskWritten, last.Source, next.Report.DiskWritten, next.Source)
	return nil
}

func (s *story) drill() error {
	s.allowed.restarts = []string{refsite.Main1}
	began := s.now()
	return inSequence(
		func() error { return s.moving(s.command("drill", "failover", refsite.Main1)) },
		func() error { return s.awaitBoot(refsite.Main1, began) },
	)
}

// outlast waits for twice the failover delay, by when every lease and every watchdog has expired. Both protections
// must trip throughout.
func (s *story) outlast(delay time.Duration, situation string) error {
	for end := s.now().Add(2 * delay); s.now().Before(end) && s.ctx.Err() == nil; s.sleep(delay / 4) {
		if err := s.fault(situation, 2); err != nil {
			return err
		}
	}
	return s.ctx.Err()
}

func (s *story) failoverDelay() (time.Duration, error) {
	status, err := s.status()
	return time.Duration(status.FailoverDelayS * float64(time.Second)), err
}

func (s *story) daemonKilled() error {
	host, packages := s.hostOf(refsite.Gateway), s.site.Machines.(*refsite.Packages)
	s.via, s.allowed.restarts = other(host), []string{refsite.Gateway}
	delay, err := s.failoverDelay()
	if err != nil {
		return err
	}
	s.logf("the daemon of %s is killed; its protection must keep running, and %s must fail over", host, refsite.Gateway)
	killed := s.now()
	return inSequence(
		func() error { return packages.KillDaemon(host) },
		func() error { return s.outlast(delay, "while the daemon is down") },
		func() error { return s.awaitBoot(refsite.Gateway, killed) },
		s.command("status"),
		func() error {
			s.logf("the daemon of %s is started again", host)
			return packages.StartDaemon(host)
		},
	)
}

func (s *story) lansDown() error {
	s.allowed.restarts = []string{refsite.Gateway}
	delay, err := s.failoverDelay()
	if err != nil {
		return err
	}
	s.logf("no host reaches another; both protections must keep running, and %s stops when its lease ends", refsite.Gateway)
	cut := s.now()
	if err := errors.Join(s.site.SetLANs(false), s.outlast(delay, "while both LANs are down")); err != nil {
		return err
	}
	s.logf("the LANs work again")
	if err := s.site.SetLANs(true); err != nil {
		return err
	}
	return s.awaitBoot(refsite.Gateway, cut)
}

func (s *story) allPowerCut() error {
	s.via, s.allowed = refsite.HostA, allowance{restarts: refsite.Guests, unprotected: true}
	first, second := s.guestsOn(refsite.HostA, refsite.Protections)[0], s.guestsOn(refsite.HostB, refsite.Protections)[0]
	cut := s.now()
	if err := errors.Join(
		s.site.PowerCut(refsite.HostA), s.site.PowerCut(refsite.HostB), s.site.PowerCut(refsite.Witness),
	); err != nil {
		return err
	}
	s.logf("%s has power again; without a quorum it must start %s", refsite.HostA, first)
	return inSequence(
		func() error { return s.site.PowerOn(refsite.HostA) },
		func() error { return s.awaitBoot(first, cut) },
		func() error { return s.fault("while only "+refsite.HostA+" has power", 1) },
		s.command("status"),
		func() error {
			s.logf("%s and the witness have power again; %s must keep running", refsite.HostB, first)
			returned := s.now()
			return inSequence(
				func() error { return errors.Join(s.site.PowerOn(refsite.HostB), s.site.PowerOn(refsite.Witness)) },
				func() error { return s.awaitBoot(second, cut) },
				func() error { return s.awaitBoot(refsite.Gateway, cut) },
				func() error { return s.capture().checkGuest(first, period{returned, s.now()}, false) },
			)
		},
	)
}

func (s *story) update() error {
	packages, ok := s.site.Machines.(*refsite.Packages)
	if !ok {
		return s.moving(s.command("site", "update", s.options.next), s.awaitApart)
	}
	for _, host := range []string{refsite.Witness, refsite.HostA, refsite.HostB} {
		err := inSequence(
			func() error { return s.drain(host) },
			func() error {
				s.logf("the new release is installed on %s, and its daemon is restarted", host)
				return errors.Join(packages.ReplaceProgram(host, s.options.next), packages.StopDaemon(host))
			},
			func() error { return s.fault("while the daemon of "+host+" is stopped", 2) },
			func() error { return packages.StartDaemon(host) },
			func() error { return s.awaitDaemon(host) },
			func() error { return s.resume(host) },
			func() error { return s.awaitStatus("the site to be healthy before the next host", healthy) },
		)
		if err != nil {
			return err
		}
	}
	return nil
}
