package holder

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"bumpless/appliance/config"
	"bumpless/appliance/host/clock"
	"bumpless/appliance/vm"
	"bumpless/ha/agent"
)

// TestMain lets the test binary act as the watchdog holder process when a Client starts it as a subprocess.
func TestMain(m *testing.M) {
	o, ok := ParseArgs(os.Args[1:])
	if !ok {
		os.Exit(m.Run())
	}
	if err := Run(o, &fileGuests{vm.Store{RunDir: o.RunDir}}); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// fileGuests is a fake hypervisor that represents each guest instance by a directory. Killing an instance has no effect
// while the file "stuck" exists, and Find fails while the file "blind" exists. The file "exiting" sets
// Instance.Exiting.
type fileGuests struct{ vm.Store }

func (g *fileGuests) has(name string) bool {
	_, err := os.Stat(filepath.Join(g.RunDir, name))
	return err == nil
}

func (g *fileGuests) Find() (list []vm.Instance, err error) {
	if g.has("blind") {
		return nil, errors.New("too many open files")
	}
	dirs, _ := os.ReadDir(g.Root())
	for _, d := range dirs {
		guest, epoch, _ := vm.ParseDir(d.Name())
		c := g.Instance(guest, epoch)
		c.Exiting = g.has("exiting")
		list = append(list, c)
	}
	return list, nil
}

func (g *fileGuests) Destroy(_ context.Context, c vm.Instance) error {
	if g.has("stuck") {
		return errors.New("the process did not exit")
	}
	return os.RemoveAll(c.Dir)
}

// bench is a test host whose watchdog is a fake power strip. The test plays the part of the host's daemon.
type bench struct {
	*fileGuests
	t           *testing.T
	client      *Client
	opens, pets atomic.Int32
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newBench(t *testing.T) *bench {
	dir, err := os.MkdirTemp("", "wd") // short enough for a unix socket
	must(t, err)
	strip := config.Watchdog{Kind: config.WatchdogPowerStrip, Path: dir + "/strip"}
	b := &bench{fileGuests: &fileGuests{vm.Store{RunDir: dir}}, t: t}
	b.client = NewClient(Options{RunDir: dir, Watchdog: strip})
	l, err := net.Listen("unix", strip.Path)
	must(t, err)
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			b.opens.Add(1)
			go func() {
				for lines := bufio.NewScanner(c); lines.Scan(); fmt.Fprintln(c, "ok") {
					b.pets.Add(1)
				}
			}()
		}
	}()
	t.Cleanup(func() {
		if b.client.holder != nil {
			must(t, b.client.holder.process.Kill())
		}
		l.Close()
		os.RemoveAll(dir)
	})
	return b
}

// permit returns a permission to pet the watchdog whose grace period ended long ago. The watchdog timeout in it is very
// long, so that the watchdog holder process never kills the test process for failing to send a renewal.
func permit(until time.Duration) agent.Permit {
	return agent.Permit{
		Until:       until,
		KillAt:      -time.Hour,
		Timeout:     time.Hour,
		MaxTimeout:  time.Hour,
		PetInterval: 20 * time.Millisecond,
	}
}

// await repeatedly sends p, a permission to pet the watchdog, to the watchdog holder process, until the status in the
// reply satisfies ok.
func (b *bench) await(p agent.Permit, what string, ok func(Status) bool) Status {
	b.t.Helper()
	for end := time.Now().Add(time.Minute); ; time.Sleep(pollInterval) {
		s, err := b.client.Renew(p, "")
		if err == nil && ok(s) {
			return s
		}
		if time.Now().After(end) {
			b.t.Fatalf("Renew() = %+v, %v; want %s", s, err, what)
		}
	}
}

func petting(s Status) bool { return s.Petting }

func noted(text string) func(Status) bool {
	return func(s Status) bool { return strings.Contains(strings.Join(s.Notes, "\n"), text) }
}

func TestHolderPetsOnlyAfterProof(t *testing.T) {
	b := newBench(t)
	must(t, errors.Join(os.MkdirAll(b.Dir("scada", 1), 0o700), os.MkdirAll(b.Dir("main1", 1), 0o700),
		b.SetIsolation("main1", 1, true),
		os.WriteFile(b.RunDir+"/blind", nil, 0o600), os.WriteFile(b.RunDir+"/stuck", nil, 0o600)))
	b.await(permit(0), "a failed scan", noted("cannot list the guests"))
	must(t, os.Remove(b.RunDir+"/blind"))
	b.await(permit(0), "a failed kill", noted("the kill failed"))
	if n := b.opens.Load(); n != 0 {
		t.Errorf("the device was opened %d times while an instance was alive; want 0, because opening pets", n)
	}
	must(t, os.Remove(b.RunDir+"/stuck"))
	if s := b.await(permit(0), "a pet", petting); s.Guards != 0 || b.has("g/scada.1") || !b.has("g/main1.1") {
		t.Errorf("status = %+v, scada: %v, main1: %v; want no lease, and only main1 alive",
			s, b.has("g/scada.1"), b.has("g/main1.1"))
	}
	for _, want := range []map[string]uint64{{"scada": 1}, {}} {
		if got, err := TakeKills(b.RunDir); err != nil || !maps.Equal(got, want) {
			t.Errorf("TakeKills() = %v, %v; want %v", got, err, want)
		}
	}
}

func TestHolderPetsWhileTheKernelFreesAKilledInstance(t *testing.T) {
	b := newBench(t)
	must(t, errors.Join(os.MkdirAll(b.Dir("scada", 1), 0o700), os.WriteFile(b.RunDir+"/stuck", nil, 0o600)))
	b.await(permit(0), "a failed kill", noted("the kill failed"))
	must(t, os.WriteFile(b.RunDir+"/exiting", nil, 0o600))
	b.await(permit(0), "a pet", petting)

	found := []vm.Instance{{Dir: "scada.1", Exiting: true}}
	_, since := exitingSince{}.omit(found, time.Hour)
	_, since = since.omit(found, time.Hour+exitTimeout)
	if left, _ := since.omit(found, time.Hour+exitTimeout+1); len(left) != 1 {
		t.Errorf("omit() = %v after exitTimeout; want the stuck instance", left)
	}
}

func TestHolderWaitsForAStart(t *testing.T) {
	b := newBench(t)
	unlock, err := b.LockStart(t.Context())
	must(t, err)
	p := permit(0)
	p.KillAt = clock.Now() + time.Hour
	b.await(p, "a scan that found the start", func(s Status) bool { return strings.Contains(s.Why, "not stopped") })
	unlock()
	b.await(p, "a pet", petting)
}

func TestNewHolderInheritsTheDeviceAndTheLease(t *testing.T) {
	b := newBench(t)
	lease := permit(clock.Now() + time.Hour)
	guards := func(s Status) bool { return s.Guards == lease.Until }
	b.await(lease, "a pet under the lease", guards)
	for name, replace := range map[string]func(){
		"killed": func() { must(t, b.client.holder.process.Kill()) },
		"another program": func() {
			o := b.client.options
			o.Hypervisor = "another"
			b.client.holder.Close()
			closeFile(b.client.device)
			b.client = NewClient(o)
		},
	} {
		old := b.client.holder.process.Pid
		replace()
		b.await(permit(0), "a new holder under the old lease", func(s Status) bool {
			return guards(s) && b.client.holder.process.Pid != old
		})
		if n := b.opens.Load(); n != 1 {
			t.Errorf("%s: the device was opened %d times; want once", name, n)
		}
	}
}

func TestHolderSurvivesSIGTERMAndGarbage(t *testing.T) {
	b := newBench(t)
	b.await(permit(0), "a pet", petting)
	process := b.client.holder.process
	must(t, process.Signal(syscall.SIGTERM))
	for _, text := range []string{"", "{", strings.Repeat("x", 2*maxPacket), `{"permit":{"until_ns":9}}`, `[]`} {
		c, err := net.Dial("unixpacket", b.client.options.socket().Name)
		must(t, err)
		_, err = c.Write([]byte(text))
		must(t, errors.Join(err, c.Close()))
	}
	before := b.pets.Load()
	s := b.await(permit(0), "more pets", func(Status) bool { return b.pets.Load() > before+5 })
	if b.client.holder.process != process || s.Permit != permit(0) {
		t.Errorf("status = %+v of process %d; want the same permit and process %d",
			s, b.client.holder.process.Pid, process.Pid)
	}
}

func TestHangIsForGood(t *testing.T) {
	b := newBench(t)
	b.await(permit(0), "a pet", petting)
	_, err := b.client.Renew(permit(clock.Now()+time.Hour), "a drill")
	must(t, err)
	before := b.pets.Load()
	s := b.await(permit(clock.Now()+time.Hour), "an answer", func(Status) bool { return true })
	if s.Petting || s.Why != "a drill" || b.pets.Load() != before {
		t.Errorf("status = %+v after %d more pets; want none, because of the drill", s, b.pets.Load()-before)
	}
}

func TestAnotherDeviceNeedsAReboot(t *testing.T) {
	b := newBench(t)
	b.await(permit(0), "a pet", petting)
	o := b.client.options
	o.Watchdog.Path = "/dev/watchdog1"
	if _, err := NewClient(o).Renew(permit(0), ""); err == nil || !strings.Contains(err.Error(), "reboot this host") {
		t.Errorf("Renew() = %v; want an error that asks for a reboot", err)
	}
}

// The device keeps its old timeout until the holder has read the new one.
func TestStalledHolderIsNoticedWithinTheOldTimeout(t *testing.T) {
	listener, err := net.Listen("unix", "") // it never accepts
	must(t, err)
	defer listener.Close()
	conn, err := net.DialUnix("unix", nil, listener.Addr().(*net.UnixAddr))
	must(t, err)
	defer conn.Close()
	defer time.AfterFunc(time.Minute, func() { conn.Close() }).Stop()
	c := Client{holder: &connection{UnixConn: conn}, permit: agent.Permit{Timeout: 40 * time.Millisecond}}
	if _, err := c.exchange(request{Permit: permit(0)}); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("exchange() = %v; want a timeout", err)
	}
}
