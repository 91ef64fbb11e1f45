package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/testbed"
	"bumpless/appliance/testbed/faultdisk"
	"bumpless/appliance/testbed/protection"
	"bumpless/ha/agent"
)

const (
	guest     = "vm"
	imageName = "vm.img"
	// The guest overwrites its disk every 82 s, so a block stays unchanged through several faults.
	diskMiB, writesPerS = 32, 100
	// mediumMiB is the size of the hosts' disks. It leaves room for backups and for images that are set aside.
	mediumMiB = 2048
	// patience is how long the site may take for anything.
	patience = 60 * time.Second
)

var (
	servers = []string{"host-a", "host-b"}
	hosts   = []string{"host-a", "host-b", testbed.WitnessHost}
)

type site struct {
	*testbed.Cluster
	options
	ctx     context.Context
	random  *rand.Rand
	log     *os.File
	sizeMiB int // of the guest's disk
	checker checker

	system, data map[string]*faultdisk.Disk // by host
	// primary runs the guest, and secondary has the replica. settle updates them.
	primary, secondary string
}

// start builds the site, adds the guest and waits until its replica is in sync.
func (s *site) start(dir string) (err error) {
	if s.log, err = os.Create(filepath.Join(s.Out, "campaign.log")); err != nil {
		return err
	}
	s.system, s.data = map[string]*faultdisk.Disk{}, map[string]*faultdisk.Disk{}
	for _, host := range hosts {
		if err := s.makeDisks(dir, host); err != nil {
			return err
		}
	}
	s.Cluster, err = testbed.NewCluster(testbed.ClusterOptions{
		Dir: dir, Binary: s.Binary, Hosts: hosts, Timing: testbed.DefaultTiming(), LinkBitsPerS: linkBitsPerS,
		Policy: "bumpless", MarginMs: 100, ResumeLatencyMs: testbed.ResumeLatencyMs,
	})
	if err != nil {
		return err
	}
	s.primary, s.secondary, s.sizeMiB = servers[0], servers[1], diskMiB
	err = inSequence(
		func() error {
			return testbed.Run("qemu-img", "create -q -f", s.format, s.image(s.primary), fmt.Sprint(diskMiB<<20))
		},
		func() error { return testbed.Run("sync", "-f", s.image(s.primary)) },
		func() error { return s.await("the hosts to form a cluster", s.allHostsServe) },
		func() error { return s.define("guest", "add") },
		s.settle,
	)
	s.checker.take(s.sightings())
	return err
}

// settings configures the guest's program.
var settings = func() protection.Settings {
	s := protection.Defaults()
	s.DiskMiB, s.DiskWritesPerS, s.VerifyPassMs = diskMiB, writesPerS, 10_000
	s.GoosePeriod, s.SvID, s.Dirty = 20*time.Millisecond, "", nil
	return s
}()

// define runs a command with the guest's definition as its last argument.
func (s *site) define(words ...string) error {
	path := filepath.Join(s.Options().Dir, "guest.yaml")
	text := fmt.Sprintf("name: %s\nmemory_mib: 160\nbudget_ms: 3000\nkernel: %s\ninitrd: %s\ncmdline: %q\n"+
		"mac: 52:54:00:00:03:01\nfailover: %s\n"+
		"disks: [{path: %s/vm/%s, kind: local, format: %s, size_mib: %d, replicate: true}]\n",
		guest, filepath.Join(s.Cache, "guest-vmlinuz"), filepath.Join(s.Cache, "guest-initrd"),
		testbed.BootLine+" "+settings.CommandLine(), s.failover, testbed.DiskDir, imageName, s.format, s.sizeMiB)
	return inSequence(func() error { return os.WriteFile(path, []byte(text), 0o600) }, s.command(append(words, path)...))
}

// makeDisks creates and mounts a host's disks. The daemon's log is kept outside, so that it survives power cuts.
func (s *site) makeDisks(dir, host string) error {
	disk := func(name string) *faultdisk.Disk {
		return &faultdisk.Disk{Medium: filepath.Join(dir, name+".medium"), Dir: filepath.Join(dir, name)}
	}
	if s.system[host] = disk(host); slices.Contains(servers, host) {
		s.data[host] = disk(host + "-data")
	}
	for _, d := range s.disks(host) {
		if err := errors.Join(d.Format(mediumMiB), d.PowerOn()); err != nil {
			return err
		}
	}
	root, log := s.system[host].Dir, filepath.Join(s.Out, host+".log")
	return errors.Join(os.WriteFile(log, nil, 0o644), os.Symlink(log, filepath.Join(root, "daemon.log")),
		os.Symlink(root+"-data", filepath.Join(root, "vm")), testbed.Run("sync", "-f", root))
}

func (s *site) disks(host string) []*faultdisk.Disk {
	return slices.DeleteFunc([]*faultdisk.Disk{s.system[host], s.data[host]}, func(d *faultdisk.Disk) bool {
		return d == nil
	})
}

// image returns the path at which this program sees a server's image of the guest's disk.
func (s *site) image(host string) string { return filepath.Join(s.data[host].Dir, imageName) }

func (s *site) close() {
	if s.Cluster != nil {
		_ = s.Close() // the namespaces end with the program
	}
	for _, host := range hosts {
		for _, d := range s.disks(host) {
			_ = d.PowerCut()
		}
	}
}

// logf writes to campaign.log, with a time stamp in the daemons' format.
func (s *site) logf(format string, args ...any) {
	fmt.Fprintln(s.log, time.Now().UTC().Format("15:04:05.000"), fmt.Sprintf(format, args...))
}

// inSequence calls the functions until one fails.
func inSequence(steps ...func() error) error {
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// do runs a bumpless command on the witness, which outlives the faults of the servers. If a witness may not send the
// command, do runs it on a server that answers.
func (s *site) do(words ...string) error {
	if len(words) > 1 && slices.Contains([]string{"move", "cancel", "drain", "resume", "start"}, words[1]) {
		return s.doOn(testbed.WitnessHost, words...)
	}
	host := cmp.Or(s.secondary, servers[0])
	if _, err := s.status(host); err != nil {
		host = cmp.Or(s.primary, servers[1])
	}
	return s.doOn(host, words...)
}

func (s *site) doOn(host string, words ...string) error {
	ctx, cancel := context.WithTimeout(s.ctx, 2*patience)
	defer cancel()
	s.logf("%s$ bumpless %s", host, strings.Join(words, " "))
	out, err := s.Bed.Host(host).Exec(ctx, append([]string{s.Binary, "--site", s.SiteFile()}, words...)...)
	s.logf("%s", out)
	if err != nil {
		lines := strings.Split(strings.TrimSpace(err.Error()), "\n")
		return fmt.Errorf("bumpless %s: %s", strings.Join(words, " "), strings.Join(lines[max(0, len(lines)-2):], " "))
	}
	return nil
}

func (s *site) command(words ...string) func() error { return func() error { return s.do(words...) } }

// describe writes the site's status to the log.
func (s *site) describe() {
	for _, host := range servers {
		_ = s.doOn(host, "status") // the host may be off
		_ = s.doOn(host, "guest", "show", guest)
		files, _ := filepath.Glob(filepath.Join(s.data[host].Dir, "*"))
		s.logf("%s has %v", host, files)
	}
}

// await polls until done returns nil. It returns the last error if that takes longer than patience.
func (s *site) await(what string, done func() error) error {
	for end := time.Now().Add(patience); ; time.Sleep(100 * time.Millisecond) {
		err := done()
		if err == nil {
			return nil
		}
		if time.Now().After(end) || s.ctx.Err() != nil {
			return fmt.Errorf("waited in vain for %s: %w", what, err)
		}
	}
}

// sleep returns a function that waits for a random time between the given numbers of seconds.
func (s *site) sleep(minS, maxS float64) func() error {
	d := time.Duration((minS + s.random.Float64()*(maxS-minS)) * float64(time.Second))
	return func() error {
		time.Sleep(d)
		return s.ctx.Err()
	}
}

func (s *site) status(host string) (api.Status, error) {
	ctx, cancel := context.WithTimeout(s.ctx, 5*time.Second)
	defer cancel()
	return api.GetStatus.Call(ctx, s.Client(host), api.Nothing{})
}

// guestOn returns the guest's status as a host reports it.
func (s *site) guestOn(host string) (api.Guest, error) {
	status, err := s.status(host)
	if err != nil || len(status.Guests) != 1 {
		return api.Guest{}, fmt.Errorf("%s reports %d guests: %v", host, len(status.Guests), err)
	}
	return status.Guests[0], nil
}

func (s *site) last() testbed.Sighting {
	x, _ := s.Observer.Last(settings.GocbRef)
	return x
}

// sightings returns the reports that the checker has not seen.
func (s *site) sightings() testbed.Sightings {
	return s.Observer.Between(settings.GocbRef, s.checker.last.At, time.Now())
}

// awaitWrites waits until one boot of the guest has completed n more writes.
func (s *site) awaitWrites(n uint64) error { return s.await("the guest to write", s.hasWritten(n)) }

// hasWritten returns a function that fails until one boot of the guest has completed n writes since its first call.
func (s *site) hasWritten(n uint64) func() error {
	var first protection.Report
	return func() error {
		x := s.last()
		if x.Report.BootID != first.BootID || first.DiskWritten == 0 {
			first = x.Report
		}
		if x.Report.DiskWritten < first.DiskWritten+n || time.Since(x.At) > time.Second {
			return fmt.Errorf("the guest does not write; its last report was %+v", x)
		}
		return nil
	}
}

// allHostsServe returns an error unless every host votes and knows a leader, and both servers have a lease.
func (s *site) allHostsServe() error {
	for _, host := range hosts {
		status, err := s.status(host)
		switch {
		case err != nil:
			return err
		case status.Leader == "" || slices.ContainsFunc(status.Hosts, func(h api.HostStatus) bool { return !h.Votes }):
			return fmt.Errorf("%s knows no leader, or a host that does not vote", host)
		case host != testbed.WitnessHost && status.LeaseLeftS <= 0:
			return fmt.Errorf("%s has no lease", host)
		}
	}
	return nil
}

// inSync returns an error unless the guest's server reports a replica in sync and no move.
func (s *site) inSync() error {
	host := s.last().Source
	if host == "" {
		return errors.New("the guest has never published")
	}
	g, err := s.guestOn(host)
	if err == nil && (g.Owner != host || g.LocalState != agent.Running || g.Move != "" ||
		g.Replica == nil || !g.Replica.InSync) {
		err = fmt.Errorf("%s reports %+v with the replica %+v", host, g, g.Replica)
	}
	if err == nil {
		s.primary, s.secondary = host, g.Replica.Host
	}
	return err
}

// settle switches all hosts on, and waits until the guest writes and its replica is in sync.
func (s *site) settle() error {
	written := s.hasWritten(20)
	return s.await("the site to recover", func() error {
		return inSequence(func() error { return s.powerOn(hosts...) }, s.restartDaemons, s.allHostsServe, written,
			s.inSync)
	})
}

// restartDaemons starts each daemon that has ended, as systemd does.
func (s *site) restartDaemons() error {
	isDaemon := func(args []string) bool { return len(args) > 1 && args[0] == s.Binary && args[1] == "run" }
	for _, host := range hosts {
		if s.find(host, isDaemon) == 0 {
			s.logf("the daemon of %s has ended", host)
			if err := s.StartDaemon(host); err != nil {
				return err
			}
		}
	}
	return nil
}

// find returns the ID of a process of the host whose arguments match, or 0.
func (s *site) find(host string, match func(args []string) bool) int {
	namespace := func(dir string) string { link, _ := os.Readlink(dir + "/ns/pid"); return link }
	own := namespace(fmt.Sprint("/proc/", s.Bed.Host(host).PID()))
	dirs, _ := filepath.Glob("/proc/[0-9]*")
	for _, dir := range dirs {
		if line, _ := os.ReadFile(dir + "/cmdline"); match(strings.Split(string(line), "\x00")) && namespace(dir) == own {
			pid, _ := strconv.Atoi(filepath.Base(dir))
			return pid
		}
	}
	return 0
}

// checkReplica reads the replica, which the site reports in sync. It returns an error if an acknowledged write is
// missing there.
func (s *site) checkReplica() error {
	writes := s.last().Report.DiskWritten
	first, err := s.lacking(writes)
	if err != nil || len(first) == 0 {
		return err
	}
	// A block that is being written can be read in part, so a block counts only if it is wrong twice.
	second, err := s.lacking(writes)
	both := slices.DeleteFunc(first, func(i int) bool { return !slices.Contains(second, i) })
	if err == nil && len(both) > 0 && s.inSync() == nil {
		err = fmt.Errorf("the replica on %s is reported in sync, but %d blocks are old or damaged, such as block %d",
			s.secondary, len(both), both[0])
	}
	return err
}

// lacking returns the blocks of the replica that are damaged or lack one of the first writes.
func (s *site) lacking(writes uint64) ([]int, error) {
	path := filepath.Join(s.Options().Dir, "replica.raw")
	if err := testbed.Run("qemu-img", "convert -U -T none -f", s.format, "-O raw", s.image(s.secondary),
		path); err != nil {
		return nil, err
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return protection.NewBlocks(f, make([]byte, 1<<20), diskMiB<<20/protection.BlockSize).Lacking(writes)
}

// powerCut switches hosts off. Their disks lose what was not flushed.
func (s *site) powerCut(names ...string) error {
	s.logf("power cut of %v", names)
	// Cut all hosts at once, so that none can react to the loss of another.
	results := make(chan error)
	for _, host := range names {
		go func() {
			err := s.Bed.PowerCut(host)
			for _, d := range s.disks(host) {
				err = errors.Join(err, d.PowerCut())
			}
			results <- err
		}()
	}
	var err error
	for range names {
		err = errors.Join(err, <-results)
	}
	return err
}

// powerOn boots the hosts that are off.
func (s *site) powerOn(names ...string) error {
	for _, host := range names {
		if s.Bed.Host(host).On() {
			continue
		}
		s.logf("power on %s; its watchdog has reset it %d times", host, s.Bed.WatchdogCuts(host))
		for _, d := range s.disks(host) {
			// After a reset by the watchdog the disk still has power.
			if err := errors.Join(d.PowerCut(), d.PowerOn()); err != nil {
				return err
			}
		}
		if err := s.PowerOn(host); err != nil {
			return err
		}
	}
	return nil
}
