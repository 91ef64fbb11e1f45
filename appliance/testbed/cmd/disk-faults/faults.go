package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/testbed"
	"bumpless/appliance/testbed/faultdisk"
)

// fault is a kind of fault. inject begins on a healthy site. It undoes what it has broken, but may leave hosts off.
type fault struct {
	name   string
	effect effect
	inject func(*site) error
}

// refusal is the error of a request that the site may decline.
type refusal struct{ error }

// A side selects a server: the guest's or the replica's.
type side func(*site) string

func primary(s *site) string   { return s.primary }
func secondary(s *site) string { return s.secondary }

const linkBitsPerS = 1_000_000_000

var (
	slow      = faultdisk.Fault{Delay: 300 * time.Millisecond}
	hung      = faultdisk.Fault{Delay: 30 * time.Second}
	badWrites = faultdisk.Fault{BadWrites: true}
	badReads  = faultdisk.Fault{BadReads: true}
)

var faults = []fault{
	{name: "power-primary", effect: restarts, inject: (*site).takeover},
	{name: "power-primary-briefly", effect: restarts, inject: powerCutFor(primary, 0, 3)},
	{name: "power-replica", inject: powerCutFor(secondary, 0, 7)},
	{name: "power-all", effect: restarts, inject: (*site).blackout},
	{name: "power-replica-then-primary", effect: restarts, inject: (*site).staleReplicaReturnsFirst},
	{name: "power-primary-in-resync", effect: restarts, inject: powerCutInResync(primary)},
	{name: "power-replica-in-resync", inject: powerCutInResync(secondary)},
	{name: "power-source-in-move", effect: restarts, inject: inMove(powerCutFor(primary, 0, 3))},
	{name: "power-destination-in-move", effect: restarts, inject: inMove(powerCutFor(secondary, 0, 3))},
	{name: "power-all-in-move", effect: restarts, inject: inMove((*site).blackout)},

	{name: "full-primary", effect: errs, inject: full(primary)},
	{name: "full-replica", inject: full(secondary)},
	{name: "slow-primary", effect: errs, inject: diskFault(primary, slow, 2, 4)},
	{name: "slow-replica", inject: diskFault(secondary, slow, 2, 4)},
	{name: "hung-primary", effect: errs, inject: diskFault(primary, hung, 3, 9)},
	{name: "hung-replica", inject: diskFault(secondary, hung, 6, 10)},
	{name: "bad-writes-primary", effect: errs, inject: diskFault(primary, badWrites, 0.2, 3)},
	{name: "bad-writes-replica", inject: diskFault(secondary, badWrites, 0.2, 3)},
	{name: "bad-writes-replica-takeover", effect: restarts, inject: (*site).badReplicaThenPowerCut},
	{name: "bad-reads-primary-move", effect: errs, inject: (*site).evacuate},
	{name: "dead-primary", effect: restarts, inject: deadDisk(primary)},
	{name: "dead-replica", inject: deadDisk(secondary)},

	{name: "old-image-primary", effect: restarts, inject: oldImage(primary)},
	{name: "old-image-replica", effect: restarts, inject: oldImage(secondary)},
	{name: "old-disk-primary", effect: restarts, inject: oldDisk(primary)},
	{name: "old-disk-replica", effect: restarts, inject: oldDisk(secondary)},
	{name: "deleted-replica", inject: func(s *site) error {
		return inSequence(func() error { return os.Remove(s.image(s.secondary)) }, func() error {
			return s.await("a new replica", func() error { _, err := os.Stat(s.image(s.secondary)); return err })
		})
	}},

	{name: "move", inject: (*site).move},
	{name: "move-and-takeover", effect: restarts, inject: func(s *site) error {
		return inSequence(s.move, func() error { return s.await("the replica", s.inSync) }, s.takeover)
	}},
	{name: "move-cancelled", inject: inMove(func(s *site) error {
		_ = s.do("operation", "cancel", guest) // the move may be over
		return nil
	})},
	{name: "drain", inject: func(s *site) error {
		host := s.primary
		return errors.Join(mayRefuse(s.do("host", "drain", host)), s.do("host", "resume", host))
	}},
	{name: "update", inject: (*site).update},
	{name: "pinned-then-auto", effect: restarts, inject: (*site).changePolicy},
	{name: "resize-and-takeover", effect: restarts, inject: func(s *site) error {
		s.sizeMiB += 4
		return inSequence(s.edit, s.restart, s.settle, s.takeover)
	}},
	{name: "drill", effect: restarts, inject: func(s *site) error {
		return mayRefuse(s.do("drill", "failover", guest, "--force"))
	}},
	{name: "backup", inject: func(s *site) error {
		return inSequence(s.command("backup", "create", guest), s.sleep(0.5, 2),
			s.command("backup", "delete", "local:1"))
	}},
	{name: "backup-move-restore", effect: restarts, inject: restoreAfter((*site).move)},
	{name: "backup-takeover-restore", effect: restarts, inject: restoreAfter((*site).takeover)},

	{name: "restart-guest", effect: restarts, inject: (*site).restart},
	{name: "kill-qemu", effect: restarts, inject: kill(primary, "qemu-system")},
	{name: "kill-qemu-nbd", inject: kill(secondary, "qemu-nbd")},
	{name: "restart-daemon-primary", inject: restartDaemon(primary)},
	{name: "restart-daemon-replica", inject: restartDaemon(secondary)},
	{name: "restart-daemon-in-move", effect: restarts, inject: inMove(func(s *site) error {
		return restartDaemon([]side{primary, secondary}[s.random.IntN(2)])(s)
	})},
	{name: "lans-primary", effect: restarts, inject: lanOutage(primary, 1, 14)},
	{name: "lans-replica", inject: lanOutage(secondary, 0.5, 8)},
}

func mayRefuse(err error) error {
	if err != nil {
		return refusal{err}
	}
	return nil
}

// awaitBoot waits until a boot other than the given one has read its disk.
func (s *site) awaitBoot(old uint32) error {
	return s.await("the guest to boot", func() error {
		if x := s.last(); x.Report.BootID == old || x.Report.DiskWritten == 0 {
			return fmt.Errorf("its last report was %+v", x)
		}
		return nil
	})
}

// takeover cuts the power of the guest's server, and waits until the guest runs on the other one.
func (s *site) takeover() error {
	boot := s.last().Report.BootID
	if err := s.powerCut(s.primary); err != nil {
		return err
	}
	if s.failover != "auto" {
		err := s.await("confirm-off to be accepted", func() error {
			time.Sleep(time.Second)
			return s.do("host", "confirm-off", s.primary, "--yes")
		})
		if err != nil {
			return err
		}
	}
	return s.awaitBoot(boot)
}

func powerCutFor(which side, minS, maxS float64) func(*site) error {
	return func(s *site) error { return errors.Join(s.powerCut(which(s)), s.sleep(minS, maxS)()) }
}

// blackout cuts the power of all hosts. They return in random order.
func (s *site) blackout() error {
	err := s.powerCut(hosts...)
	for _, i := range s.random.Perm(len(hosts)) {
		err = errors.Join(err, s.powerOn(hosts[i]), s.sleep(0, 1.5)())
	}
	return err
}

// outdateReplica cuts the power of the replica's server, and lets the guest write on alone.
func (s *site) outdateReplica() error {
	return errors.Join(s.powerCut(s.secondary), s.awaitWrites(100))
}

func (s *site) staleReplicaReturnsFirst() error {
	return errors.Join(s.outdateReplica(), s.powerCut(s.primary), s.powerOn(s.secondary), s.sleep(5, 14)())
}

// powerCutInResync cuts the power of a server while a stale replica is updated over slow links.
func powerCutInResync(which side) func(*site) error {
	return func(s *site) error {
		return errors.Join(s.outdateReplica(), s.powerOn(s.secondary), s.setLinks(s.secondary, 4_000_000),
			s.sleep(1, 4)(), s.setLinks(s.secondary, linkBitsPerS), s.powerCut(which(s)))
	}
}

func (s *site) setLinks(host string, bitsPerS int64) error {
	return errors.Join(s.Bed.SetLink(host, testbed.LANA, bitsPerS), s.Bed.SetLink(host, testbed.LANB, bitsPerS))
}

func (s *site) move() error { return mayRefuse(s.do("guest", "move", guest, s.secondary)) }

// update drains each server in turn, and restarts its daemon, as an update of the package does.
func (s *site) update() error {
	for _, host := range []string{s.secondary, s.primary} {
		drained := mayRefuse(s.do("host", "drain", host))
		err := inSequence(
			func() error { return restartDaemon(func(*site) string { return host })(s) },
			func() error { return s.await(host+" to return", s.allHostsServe) },
			s.command("host", "resume", host),
		)
		if err != nil || drained != nil {
			return cmp.Or(err, drained)
		}
	}
	return nil
}

func (s *site) edit() error { return s.define("guest", "edit", guest) }

// changePolicy lets the guest write without a quorum while it is pinned. Its server loses power soon after the policy
// has been changed back.
func (s *site) changePolicy() error {
	host, policy := s.primary, s.failover
	s.failover = "pinned"
	err := inSequence(s.edit, s.sleep(2, 3), func() error { return lanOutage(primary, 7, 9)(s) },
		func() error { return s.await("a quorum", s.allHostsServe) })
	s.failover = policy
	return errors.Join(err, s.edit(), s.sleep(0, 2)(), s.powerCut(host), s.sleep(12, 14)())
}

// inMove injects a fault during a move: at a random moment, or just after the guest has been stopped.
func inMove(inject func(*site) error) func(*site) error {
	return func(s *site) error {
		if err := s.do("guest", "move", guest, s.secondary, "--no-wait"); err != nil {
			return refusal{err}
		}
		wait := s.sleep(0, 2)
		if s.random.IntN(3) > 0 {
			for end := time.Now().Add(15 * time.Second); time.Now().Before(end); time.Sleep(2 * time.Millisecond) {
				if x := s.last(); time.Since(x.At) > 50*time.Millisecond || x.Source != s.primary {
					break
				}
			}
			wait = s.sleep(0, 0.3)
		}
		return errors.Join(wait(), inject(s))
	}
}

// full uses up the space of a server's data disk for some seconds.
func full(which side) func(*site) error {
	return func(s *site) error {
		path := filepath.Join(s.data[which(s)].Dir, "filler")
		f, err := os.Create(path)
		if err != nil {
			return err
		}
		for at, n := int64(0), int64(mediumMiB<<20); n >= 4096; {
			if syscall.Fallocate(int(f.Fd()), 0, at, n) == nil {
				at += n
			} else {
				n /= 2
			}
		}
		return errors.Join(f.Close(), s.sleep(2, 5)(), os.Remove(path), testbed.Run("sync", "-f", filepath.Dir(path)))
	}
}

// during calls do while a server's data disk has a fault.
func (s *site) during(host string, f faultdisk.Fault, do func() error) error {
	s.logf("the data disk of %s: %+v", host, f)
	defer s.logf("the data disk of %s is healthy", host)
	return errors.Join(s.data[host].Set(f), do(), s.data[host].Set(faultdisk.Fault{}))
}

func diskFault(which side, f faultdisk.Fault, minS, maxS float64) func(*site) error {
	return func(s *site) error { return s.during(which(s), f, s.sleep(minS, maxS)) }
}

// badReplicaThenPowerCut cuts the power of the guest's server soon after the replica has missed writes.
func (s *site) badReplicaThenPowerCut() error {
	return errors.Join(diskFault(secondary, badWrites, 0.1, 1)(s), s.sleep(0, 2)(), powerCutFor(primary, 12, 14)(s))
}

// evacuate moves the guest away from a disk that cannot be read.
func (s *site) evacuate() error {
	return s.during(s.primary, badReads, func() error { return inSequence(s.sleep(0.5, 2), s.move) })
}

// deadDisk lets a server's data disk fail completely, and replaces it by an empty one.
func deadDisk(which side) func(*site) error {
	return func(s *site) error {
		host := which(s)
		return errors.Join(diskFault(which, faultdisk.Fault{Dead: true}, 1, 4)(s), s.powerCut(host),
			s.data[host].Format(mediumMiB))
	}
}

// oldImage overwrites a server's image with an earlier copy after a power cut of the site, as a careless restore does.
func oldImage(which side) func(*site) error {
	return func(s *site) error {
		d, image, old := s.data[which(s)], s.image(which(s)), filepath.Join(s.Options().Dir, "old.img")
		return errors.Join(testbed.Run("cp", image, old), s.awaitWrites(100), s.powerCut(hosts...),
			d.PowerOn(), testbed.Run("cp", old, image), testbed.Run("sync", "-f", image), d.PowerCut())
	}
}

// oldDisk gives a server a clone of its data disk from before the guest's last start, with all files on it.
func oldDisk(which side) func(*site) error {
	return func(s *site) error {
		d, old := s.data[which(s)], filepath.Join(s.Options().Dir, "old.medium")
		return inSequence(
			func() error {
				return s.during(which(s), hung, func() error { return testbed.Run("cp", d.Medium, old) })
			},
			s.restart, s.settle,
			func() error { return errors.Join(s.powerCut(hosts...), os.Rename(old, d.Medium)) },
		)
	}
}

func (s *site) restart() error {
	boot := s.last().Report.BootID
	return inSequence(s.command("guest", "restart", guest, "--now"), func() error { return s.awaitBoot(boot) })
}

// deleteSetAside deletes the images that restores have set aside, which would fill the disks of a long campaign.
func (s *site) deleteSetAside() error {
	ctx, cancel := context.WithTimeout(context.Background(), api.CallTimeout)
	defer cancel()
	images, err := api.ListDisks.Call(ctx, s.Client(s.primary), api.ListDisksRequest{Guest: guest})
	for _, i := range images {
		if i.State == api.DiskSetAside {
			err = errors.Join(err, s.do("disk", "delete", i.Host, i.Path, "--yes"))
		}
	}
	return err
}

// restoreAfter takes a backup, lets the guest change its server, and restores the backup there.
func restoreAfter(change func(*site) error) func(*site) error {
	return func(s *site) error {
		least := s.last().Report.DiskWritten
		if err := s.do("backup", "create", guest); err != nil {
			return err
		}
		var most uint64
		var boot uint32
		err := inSequence(
			func() error { return s.awaitWrites(1) },
			func() error {
				most = s.last().Report.DiskWritten
				return s.awaitWrites(200)
			},
			func() error { return change(s) },
			s.settle,
			s.command("guest", "stop", guest, "--now"),
			s.command("restore", guest, "local", "--off"),
			func() error {
				boot = s.last().Report.BootID
				s.checker.restored = map[uint32]uint64{boot: least}
				return s.do("guest", "start", guest)
			},
			func() error { return s.awaitBoot(boot) },
			func() error {
				if found := s.last().Report.DiskWritten; found > most+100 {
					return fmt.Errorf("the disk has %d writes, but the backup had at most %d", found, most)
				}
				return s.settle()
			},
		)
		removed := errors.Join(s.do("backup", "delete", "local:1"), s.deleteSetAside())
		if removed != nil {
			return errors.New(errors.Join(err, removed).Error()) // not a refusal
		}
		return err
	}
}

// kill ends a program on a server.
func kill(which side, program string) func(*site) error {
	return func(s *site) error {
		pid := s.find(which(s), func(args []string) bool { return strings.HasPrefix(filepath.Base(args[0]), program) })
		if pid == 0 {
			return fmt.Errorf("%s runs no %s", which(s), program)
		}
		return errors.Join(syscall.Kill(pid, syscall.SIGKILL), s.sleep(1, 1)())
	}
}

// restartDaemon kills or stops a server's daemon, and starts it again.
func restartDaemon(which side) func(*site) error {
	return func(s *site) error {
		host, end := which(s), (*testbed.Host).StopDaemon
		if s.random.IntN(2) == 0 {
			end = (*testbed.Host).KillDaemon
		}
		s.logf("restart the daemon of %s", host)
		return errors.Join(end(s.Bed.Host(host), s.ctx), s.StartDaemon(host))
	}
}

// lanOutage drops all traffic of a server on both LANs.
func lanOutage(which side, minS, maxS float64) func(*site) error {
	return func(s *site) error {
		host := which(s)
		s.logf("%s loses both LANs", host)
		err := errors.Join(s.Bed.Stall(host, testbed.LANA), s.Bed.Stall(host, testbed.LANB), s.sleep(minS, maxS)())
		healed := errors.Join(s.Bed.Heal(host, testbed.LANA), s.Bed.Heal(host, testbed.LANB))
		if s.logf("the LANs of %s work again", host); !s.Bed.Host(host).On() {
			return err // the watchdog has reset the host, which removes its ports
		}
		return errors.Join(err, healed)
	}
}
