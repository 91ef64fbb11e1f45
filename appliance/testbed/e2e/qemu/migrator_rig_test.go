package qemu

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/config"
	"bumpless/appliance/identity/pki"
	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/observer"
	"bumpless/appliance/testbed/protection"
	"bumpless/appliance/vm"
	"bumpless/appliance/vm/qemu"
	"bumpless/migrate/link"
	"bumpless/migrate/migratorapi"
)

// rig simulates two hosts without daemons. Each host can run QEMU and a migrator, and has a station
// bus. The rig tests the mechanics of a move, not the daemons' decision to allow one.
type rig struct {
	t        *testing.T
	dir      string
	spec     vm.Spec
	runners  map[string]*qemu.Runner
	observer *observer.Observer
	settings protection.Settings
	site     *pki.Authority
	at       string // host of the running instance
	epoch    uint64
	last     uint64 // last epoch assigned
	bootID   uint32
	seed     *os.File // for a destination whose configuration has a SeedFD
	// enter, if set, starts a migrator in its host's own network.
	enter func(role string, start func() error) error
}

const (
	srcHost, dstHost = "src", "dst"
	rigGuest         = "prot"
)

func protectionSpec(t *testing.T, s protection.Settings) vm.Spec {
	return vm.Spec{
		Guest: config.Guest{
			Name:      rigGuest,
			MemoryMiB: 160,
			VCPUs:     1,
			Machine:   "pc-q35-10.0",
			CPU:       "max",
			Kernel:    guestFile(t, "guest-vmlinuz"),
			Initrd:    guestFile(t, "guest-initrd"),
			Cmdline:   BootLine + " " + s.CommandLine(),
		},
		Accel: "tcg",
	}
}

func newRig(t *testing.T, verifyPassMs int, dirty ...protection.Region) *rig {
	t.Helper()
	r := &rig{
		t:        t,
		dir:      t.TempDir(),
		runners:  map[string]*qemu.Runner{},
		settings: protection.Defaults(),
		at:       srcHost,
		epoch:    1,
		last:     1,
	}
	r.settings.VerifyPassMs = verifyPassMs
	if dirty != nil {
		r.settings.Dirty = dirty
	}
	r.spec = protectionSpec(t, r.settings)
	a, err := pki.Init(r.dir+"/pki", "rig")
	must(t, err)
	r.site = a
	ports := map[string]string{}
	for _, host := range []string{srcHost, dstHost} {
		must(t, a.Host(host))
		must(t, IP("link add", "br-"+host, "type bridge stp_state 0 mcast_snooping 0 forward_delay 0"))
		must(t, IP("link set", "br-"+host, "up"))
		t.Cleanup(func() { _ = IP("link del", "br-"+host) })
		spec := r.spec
		spec.Ports = []vm.Port{{MAC: "52:54:00:00:00:01", Bridge: "br-" + host}}
		runDir, err := os.MkdirTemp("", host) // keep it short: a socket path is limited to 108 bytes
		must(t, err)
		t.Cleanup(func() { os.RemoveAll(runDir) })
		r.runners[host] = &qemu.Runner{
			Store:  vm.Store{RunDir: runDir, Specs: map[string]vm.Spec{rigGuest: spec}},
			Binary: "qemu-system-x86_64",
		}
		ports[host] = "br-" + host
	}
	r.observer, err = observer.New(ports)
	must(t, err)
	t.Cleanup(r.observer.Close)
	t.Cleanup(func() {
		for _, host := range []string{srcHost, dstHost} {
			_, _ = r.runners[host].Kill(context.Background(), rigGuest, 1<<60)
		}
	})
	return r
}

// equip adds QEMU arguments on both hosts, for hardware that vm.Spec cannot describe.
func (r *rig) equip(words ...string) {
	r.t.Helper()
	for _, host := range []string{srcHost, dstHost} {
		r.equipOn(host, words...)
	}
}

func (r *rig) equipOn(host string, words ...string) {
	r.t.Helper()
	script := filepath.Join(r.dir, "qemu-"+host)
	must(r.t, os.WriteFile(script, []byte("#!/bin/sh\nexec qemu-system-x86_64 \"$@\" "+strings.Join(words, " ")+"\n"),
		0o755))
	r.runners[host].Binary = script
}

// boot starts the guest on src and waits until it has verified its memory.
func (r *rig) boot() {
	r.t.Helper()
	must(r.t, r.runners[srcHost].Start(r.within(60*time.Second), rigGuest, r.epoch, false))
	seen, err := r.observer.Wait(r.settings.GocbRef, 2*time.Minute, func(s Sighting) bool {
		return s.Report.VerifyPasses >= 1
	})
	r.bootID = seen.Report.BootID
	if err != nil {
		text, _ := r.runners[srcHost].Console(r.within(time.Second), rigGuest, r.epoch)
		r.t.Fatalf("%v; console: %s", err, text)
	}
}

func (r *rig) within(d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	r.t.Cleanup(cancel)
	return ctx
}

// side is the migrator on one host of a move. The test controls it through its pipes, as the daemon would.
type side struct {
	t      *testing.T
	name   string
	cmd    *exec.Cmd
	stdin  io.WriteCloser
	stdout io.Closer
	events chan migratorapi.Event
	ended  *migratorapi.Result // final result that the process reported
	done   chan struct{}       // closed when the process has exited
}

func (r *rig) start(role string, config any) *side {
	r.t.Helper()
	s := &side{
		t:      r.t,
		name:   role,
		cmd:    exec.Command("/proc/self/exe", "migrator", role),
		events: make(chan migratorapi.Event, 10_000),
		done:   make(chan struct{}),
	}
	var err error
	s.stdin, err = s.cmd.StdinPipe()
	must(r.t, err)
	out, err := s.cmd.StdoutPipe()
	must(r.t, err)
	s.stdout = out
	s.cmd.Stderr = os.Stderr
	if d, is := config.(migratorapi.DestinationConfig); is && d.SeedFD != 0 {
		s.cmd.ExtraFiles = []*os.File{r.seed}
	}
	if r.enter != nil {
		err = r.enter(role, s.cmd.Start)
	} else {
		err = s.cmd.Start()
	}
	must(r.t, err)
	r.t.Cleanup(func() { _ = s.cmd.Process.Kill() })
	must(r.t, json.NewEncoder(s.stdin).Encode(config))
	go func() {
		lines := bufio.NewScanner(out)
		lines.Buffer(nil, 1<<20)
		for lines.Scan() {
			var e migratorapi.Event
			if json.Unmarshal(lines.Bytes(), &e) == nil {
				if e.Result != nil && e.Phase == "" {
					s.ended = e.Result
				}
				s.events <- e
			}
		}
		_ = s.cmd.Wait() // the outcome is in the last event, if any, not in the exit status
		close(s.done)
		close(s.events)
	}()
	return s
}

// until returns the first event of the migrator for which ok returns true, or nil if the process exits first.
func (s *side) until(what string, ok func(migratorapi.Event) bool) *migratorapi.Event {
	s.t.Helper()
	limit := time.After(2 * time.Minute)
	for {
		select {
		case e, open := <-s.events:
			if !open {
				return nil
			}
			if e.Pass != nil && testing.Verbose() {
				s.t.Logf("%s: pass %+v", s.name, *e.Pass)
			}
			if ok(e) {
				return &e
			}
		case <-limit:
			s.t.Fatalf("%s migrator: waited two minutes for %s", s.name, what)
		}
	}
}

func (s *side) phase(p migratorapi.Phase) *migratorapi.Event {
	s.t.Helper()
	return s.until(string(p), func(e migratorapi.Event) bool { return e.Phase == p || e.Result != nil })
}

// result waits for the process to exit and returns its result, or nil if it reported none.
func (s *side) result() *migratorapi.Result {
	s.t.Helper()
	s.until("its end", func(migratorapi.Event) bool { return false })
	return s.ended
}

// send sends the migrator a command, as the daemon does. It ignores errors, because the migrator may have exited.
func (s *side) send(command string) { _, _ = fmt.Fprintf(s.stdin, "{\"command\":%q}\n", command) }

// kill sends SIGKILL to the migrator and waits for it to exit.
func (s *side) kill() {
	_ = s.cmd.Process.Kill() // the process may already have exited
	<-s.done
}

// move is a move under way.
type move struct {
	*rig
	source, destination *side
	from, to            string
	runDir              string
	incoming            uint64 // epoch of the destination's instance
	began               time.Time
}

func other(host string) string {
	if host == srcHost {
		return dstHost
	}
	return srcHost
}

// begin starts moving the guest to the other host.
func (r *rig) begin(change func(*migratorapi.SourceConfig, *migratorapi.DestinationConfig)) *move {
	r.t.Helper()
	m, s := r.prepare(change)
	m.source = r.start("source", s)
	return m
}

// prepare sets up a move, except for starting the source's migrator.
func (r *rig) prepare(change func(*migratorapi.SourceConfig,
	*migratorapi.DestinationConfig)) (*move, migratorapi.SourceConfig) {
	r.t.Helper()
	r.last++
	m := &move{
		rig:      r,
		runDir:   filepath.Join(r.dir, fmt.Sprint("move", r.last)),
		from:     r.at,
		to:       other(r.at),
		incoming: r.last,
		began:    time.Now(),
	}
	must(r.t, os.Mkdir(m.runDir, 0o700))
	must(r.t, r.runners[m.to].Start(r.within(60*time.Second), rigGuest, m.incoming, true))
	id := fmt.Sprintf("%s-%d", rigGuest, m.incoming)
	d := migratorapi.DestinationConfig{Move: id, Guest: rigGuest, QMP: r.runners[m.to].MoveSocket(rigGuest, m.incoming),
		TLS: r.tls(m.to), Peer: m.from, Listen: []string{"127.0.0.1:0"}, RAMBytes: 1 << 30}
	s := migratorapi.SourceConfig{
		Move:     id,
		Guest:    rigGuest,
		QMP:      r.runners[m.from].MoveSocket(rigGuest, r.epoch),
		RunDir:   m.runDir,
		Policy:   "bumpless",
		TLS:      r.tls(m.from),
		Peer:     m.to,
		BudgetMs: budgetMs,
		MarginMs: 50,
		RAMBytes: 1 << 30,
	}
	if change != nil {
		change(&s, &d)
	}
	m.destination = r.start("destination", d)
	e := m.destination.phase(migratorapi.Connecting)
	if e == nil || len(e.Addresses) == 0 {
		r.t.Fatalf("the destination does not listen: %+v", e)
	}
	s.Addresses = e.Addresses
	return m, s
}

const budgetMs = 300

// resumeWait bounds how long the daemon, or here the test, may take to continue
// a guest whose migrator died.
const resumeWait = 2 * time.Second

// settle waits for both migrators to exit, then decides where the guest runs, as the daemons would (see
// package ha/agent). If the source has not handed the guest over, the guest continues there. Otherwise the guest stays
// on the destination if it is running there. If it is not, settle kills the destination's instance and then resumes the
// guest on the source.
func (m *move) settle() (source, destination *migratorapi.Result) {
	m.t.Helper()
	source, destination = m.source.result(), m.destination.result()
	_, err := os.Lstat(filepath.Join(m.runDir, migratorapi.CommittedMarker))
	committed := !os.IsNotExist(err)
	moved := source != nil && source.Outcome == migratorapi.Moved
	if moved && !committed {
		m.t.Fatal("the guest was moved without a commit marker")
	}
	if moved || (committed && m.state(m.to, m.incoming) == vm.Running) {
		_, err := m.runners[m.from].Kill(m.within(10*time.Second), rigGuest, m.rig.epoch)
		must(m.t, err)
		must(m.t, m.runners[m.to].MarkRan(rigGuest, m.incoming))
		m.at, m.rig.epoch = m.to, m.incoming
		return source, destination
	}
	if state := m.state(m.to, m.incoming); state == vm.Running {
		m.t.Fatal("the destination's instance runs although the source did not commit")
	}
	if committed {
		m.kill(m.to, m.incoming)
	}
	if m.state(m.from, m.rig.epoch) != vm.Running {
		must(m.t, m.runners[m.from].Continue(m.within(resumeWait), rigGuest, m.rig.epoch))
	}
	m.kill(m.to, m.incoming)
	return source, destination
}

func (m *move) kill(host string, epoch uint64) {
	m.t.Helper()
	_, err := m.runners[host].Kill(m.within(10*time.Second), rigGuest, epoch)
	must(m.t, err)
}

// state returns the state of an instance, or "" if it does not exist.
func (r *rig) state(host string, epoch uint64) vm.State {
	r.t.Helper()
	instances, err := r.runners[host].Find()
	must(r.t, err)
	for _, c := range instances {
		if c.Epoch == epoch {
			return r.runners[host].State(r.within(10*time.Second), c)
		}
	}
	return ""
}

func (r *rig) tls(host string) link.Files {
	return link.Files{
		Cert: r.dir + "/pki/" + host + ".crt",
		Key:  r.dir + "/pki/" + host + ".key",
		CA:   r.dir + "/pki/ca.crt",
	}
}

// runsOnlyOn observes the guest's frames for a while. It checks that exactly one instance runs, on the given host,
// with intact memory and without a reboot.
func (m *move) runsOnlyOn(host string) {
	m.t.Helper()
	from := time.Now()
	start, err := m.observer.Wait(m.settings.GocbRef, 30*time.Second, func(s Sighting) bool {
		return s.At.After(from) && s.Source == host
	})
	if err != nil {
		m.t.Fatal(err)
	}
	// Wait until the guest has verified its memory twice. The first verification may have started before the move.
	_, err = m.observer.Wait(m.settings.GocbRef, time.Minute, func(s Sighting) bool {
		return s.Report.VerifyPasses >= start.Report.VerifyPasses+2
	})
	if err != nil {
		m.t.Fatal("the guest does not finish verifying its memory:", err)
	}
	for _, s := range m.observer.Between(m.settings.GocbRef, start.At, time.Now())[1:] {
		if s.Source != host {
			m.t.Fatalf("the guest also sent frames from %s", s.Source)
		}
		if s.Report.CorruptPages != 0 || s.Report.BootID != m.bootID {
			m.t.Fatalf("%d corrupt pages, boot %08x; want none, boot %08x",
				s.Report.CorruptPages, s.Report.BootID, m.bootID)
		}
	}
	if n := m.seen().MaxInstances(); n != 1 {
		m.t.Fatalf("%d instances ran at the same moment", n)
	}
}

// seen returns the guest's frames since the move began.
func (m *move) seen() Sightings { return m.observer.Between(m.settings.GocbRef, m.began, time.Now()) }

// handover returns the time from the guest's last frame on the source to its first frame on the destination,
// minus the GOOSE period.
func (m *move) handover() time.Duration {
	m.t.Helper()
	seen := m.seen()
	for i := 1; i < len(seen); i++ {
		if seen[i-1].Source == m.from && seen[i].Source == m.to {
			return seen[i].At.Sub(seen[i-1].At) - m.settings.GoosePeriod
		}
	}
	m.t.Fatal("the guest's frames never switched from the source to the destination")
	return 0
}

// afterglow is how long QEMU's CPU emulator (TCG) spends translating the guest's code again after a move. Gaps between
// the guest's frames in that period count as part of the move's blackout.
const afterglow = time.Second

// blackout returns the largest gap from the start of the move until afterglow after the guest's arrival, minus the
// GOOSE period. Later gaps are unrelated to the move; a busy machine once caused 280 ms three seconds later.
func (m *move) blackout() time.Duration {
	m.t.Helper()
	seen := m.seen()
	end := time.Now()
	for _, s := range seen {
		if s.Source == m.to {
			end = s.At.Add(afterglow)
			break
		}
	}
	gap, at := m.seen().LargestGapUntil(end, time.Now())
	m.t.Logf("largest gap %v, %v after the move began", gap, at.Sub(m.began))
	return gap - m.settings.GoosePeriod
}
