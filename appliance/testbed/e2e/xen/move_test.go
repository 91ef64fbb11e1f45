package xen

import (
	"bufio"
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	. "bumpless/appliance/testbed/xen"
	"bumpless/migrate/link"
	"bumpless/migrate/link/linktest"
	"bumpless/migrate/migratorapi"
)

// beatLog records the arrival times of a guest's status lines from both hosts.
type beatLog struct {
	mu    sync.Mutex
	times []time.Time
}

// listen records the guest's status lines on a host until the test ends.
func (l *beatLog) listen(t *testing.T, h *Host, guest string) {
	t.Helper()
	c, err := h.Open(t.Context(), MoverPath+" watch /var/log/xen/console/guest-"+guest)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	go func() {
		for lines := bufio.NewScanner(c); lines.Scan(); {
			if strings.HasPrefix(lines.Text(), "beat ") {
				l.mu.Lock()
				l.times = append(l.times, time.Now())
				l.mu.Unlock()
			}
		}
	}()
}

// gap returns the longest time without a status line after since, and its start relative to since.
func (l *beatLog) gap(since time.Time) (longest, at time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	last := since
	for _, now := range l.times {
		if now.Before(since) {
			continue
		}
		if now.Sub(last) > longest {
			longest, at = now.Sub(last), last.Sub(since)
		}
		last = now
	}
	return longest, at
}

// mover moves a guest between two Xen hosts. It starts the migrators itself, as the daemons would.
type mover struct {
	t     *testing.T
	files map[*Host]link.Files
	peers map[*Host]string
	lans  map[*Host]string
	n     int
}

// killed stands for the outcome of a move in which the test kills the source's migrator once the destination
// has reported that it is ready to run the guest.
const killed migratorapi.Outcome = "killed"

func (m *mover) move(from, to *Host, guest string, change func(*migratorapi.SourceConfig),
	want migratorapi.Outcome) migratorapi.Result {
	m.t.Helper()
	m.n++
	id := fmt.Sprint("m", m.n)
	dir := "/run/move/" + id
	ctx, cancel := context.WithTimeout(m.t.Context(), 4*time.Minute)
	defer cancel()
	destination, err := to.StartMigrator(ctx, "destination", dir, migratorapi.DestinationConfig{
		Move:   id,
		Guest:  guest,
		Domain: guest,
		TLS:    m.files[to],
		Peer:   m.peers[from],
		Listen: []string{m.lans[to] + ":0"},
	})
	if err != nil {
		m.t.Fatal(err)
	}
	defer destination.Close()
	listens, err := destination.Await(nil, func(e migratorapi.Event) bool { return len(e.Addresses) > 0 })
	if err != nil {
		m.t.Fatal(err)
	}
	c := migratorapi.SourceConfig{
		Move:         id,
		Guest:        guest,
		Domain:       guest,
		RunDir:       dir,
		Policy:       "bumpless",
		TLS:          m.files[from],
		Peer:         m.peers[to],
		Addresses:    listens.Addresses,
		BudgetMs:     10_000,
		MarginMs:     1000,
		WrittenDisks: []string{SharedDevice},
	}
	change(&c)
	source, err := from.StartMigrator(ctx, "source", dir, c)
	if err != nil {
		m.t.Fatal(err)
	}
	defer source.Close()
	began := time.Now()
	logPhase := func(e migratorapi.Event) {
		if p := e.Pass; p != nil {
			m.t.Logf("%6.2f s  pass %d: %d pages, %d KiB held, %d KiB queued", time.Since(began).Seconds(), p.Number,
				p.Pages, p.HeldBytes>>10, p.QueuedBytes>>10)
		} else {
			m.t.Logf("%6.2f s  %s", time.Since(began).Seconds(), e.Phase)
		}
	}
	if want == killed {
		if _, err := source.Await(logPhase, func(e migratorapi.Event) bool {
			return e.Phase == migratorapi.AtReady
		}); err != nil {
			m.t.Fatal(err)
		}
		if _, err := from.Run(m.t.Context(),
			`for p in /proc/[0-9]*; do busybox tr '\0' ' ' < $p/cmdline | busybox grep -q 'migrator[ ]source' && kill -9 ${p#/proc/}; done; true`); err != nil {
			m.t.Fatal(err)
		}
		there, err := destination.Result(nil)
		m.t.Logf("the source's migrator was killed; destination %s, %s, %v", there.Outcome, there.Reason, err)
		return migratorapi.Result{Outcome: killed, TotalS: time.Since(began).Seconds()}
	}
	r, err := source.Result(logPhase)
	if err != nil {
		m.t.Fatal(err)
	}
	there, err := destination.Result(nil)
	m.t.Logf("source %+v; destination %s, %s, %v", r, there.Outcome, there.Reason, err)
	return r
}

func TestE2EXenAGuestIsRolledBackAndMoved(t *testing.T) {
	lan, err := NewLAN()
	if err != nil {
		t.Fatal(err)
	}
	defer lan.Close()
	disk, err := SharedDisk(filepath.Join(t.TempDir(), "disk"), 4)
	if err != nil {
		t.Fatal(err)
	}
	hosts := bootHosts(t, Options{Name: "xen-a", Devices: append(lan.Plug(), disk...)}, Options{
		Name:    "xen-b",
		Devices: append(lan.Plug(), disk...),
	})
	last := rollBackAndMove(t, hosts[0], hosts[1])
	startAfterPowerCut(t, hosts[1], hosts[0], last)
}

// startAfterPowerCut cuts the power of one host, starts the guest on the other, and checks that no write is lost.
func startAfterPowerCut(t *testing.T, from, to *Host, last Beat) {
	t.Helper()
	if newest, err := from.LastBeat(t.Context(), "g1"); err == nil {
		last = newest
	}
	from.Kill()
	if out, err := to.Run(t.Context(), "rm /var/log/xen/console/guest-g1*; xl create /root/g1.cfg"); err != nil {
		t.Fatal(err, out)
	}
	after := awaitBeat(t, to, "g1", Beat{}, 4*time.Minute)
	if after.Boot == last.Boot || after.Corrupt != 0 || after.Writes < last.Writes {
		t.Errorf("the guest reports %+v after a power cut, %+v before; "+
			"want a restart, nothing corrupt, and no write lost", after, last)
	}
	t.Logf("the disk had taken %d writes before the power cut, and %d a while later", last.Writes, after.Writes)
}

// newMover returns a mover for two hosts that share a LAN.
func newMover(t *testing.T, a, b *Host) *mover {
	t.Helper()
	var err error
	site := linktest.NewSite(t)
	m := &mover{
		t:     t,
		files: map[*Host]link.Files{},
		peers: map[*Host]string{a: "xen-a", b: "xen-b"},
		lans:  map[*Host]string{a: "10.1.0.1", b: "10.1.0.2"},
	}
	for _, h := range []*Host{a, b} {
		cert, key, ca := site.Host(h.Name)
		if m.files[h], err = h.PutMover(t.Context(), filepath.Join("out/xen"),
			link.Files{Cert: cert, Key: key, CA: ca}); err != nil {
			t.Fatal(err)
		}
		if err := h.Join(t.Context(), m.lans[h]+"/24"); err != nil {
			t.Fatal(err)
		}
	}
	return m
}

// startGuest starts the guest g1 on host a, and records its status lines on both hosts.
func startGuest(t *testing.T, a, b *Host, config string) (*beatLog, Beat) {
	t.Helper()
	if err := a.Put(t.Context(), "/root/g1.cfg", []byte(config)); err != nil {
		t.Fatal(err)
	}
	if out, err := a.Run(t.Context(), "xl create /root/g1.cfg"); err != nil {
		t.Fatal(err, out)
	}
	first := awaitBeat(t, a, "g1", Beat{}, 4*time.Minute)
	beats := &beatLog{}
	beats.listen(t, a, "g1")
	beats.listen(t, b, "g1")
	return beats, first
}

// rollBackAndMove moves a guest with a shared disk, then rolls two moves back. It returns the guest's last status line.
func rollBackAndMove(t *testing.T, a, b *Host) Beat {
	t.Helper()
	m := newMover(t, a, b)
	config := GuestConfig("g1", 128, "bumpless.goose_period_us=100000 bumpless.dirty=hot:1:100:4096,warm:4:50:64")
	beats, last := startGuest(t, a, b, config+`disk = ["vdev=xvda,format=raw,access=rw,backendtype=phy,target=`+
		SharedDevice+"\"]\n")
	for _, c := range []struct {
		what     string
		from, to *Host
		runs     *Host
		change   func(*migratorapi.SourceConfig)
		want     migratorapi.Outcome
	}{
		{"moved", a, b, b, func(*migratorapi.SourceConfig) {}, migratorapi.Moved},
		{"late at READY", b, a, b, func(c *migratorapi.SourceConfig) {
			c.PauseAt, c.BudgetMs = migratorapi.AtReady, 4000
		}, migratorapi.RolledBack},
		{"killed at READY", b, a, b, func(c *migratorapi.SourceConfig) {
			c.PauseAt, c.BudgetMs = migratorapi.AtReady, 60_000
		}, killed},
	} {
		began := time.Now()
		r := m.move(c.from, c.to, "g1", c.change, c.want)
		if r.Outcome != c.want {
			logs, _ := c.from.Run(t.Context(), "xl list; tail -n 20 /var/log/errors")
			there, _ := c.to.Run(t.Context(), "xl list; tail -n 20 /var/log/errors; ls /var/log/xen/console")
			t.Fatalf("%s: %s, %s; want %s\n%s\n%s", c.what, r.Outcome, r.Reason, c.want, logs, there)
		}
		after := awaitBeat(t, c.runs, "g1", last, 4*time.Minute)
		if after.Boot != last.Boot || after.Corrupt != 0 || after.Writes <= last.Writes {
			t.Errorf("%s: the guest reports %+v, before %+v; want the same boot, nothing corrupt, and more writes",
				c.what, after, last)
		}
		last = after
		runsOnlyOn(t, c.runs, "g1", a, b)
		gap, at := beats.gap(began)
		t.Logf("%s: %s in %.1f s, blackout of %.0f ms at %.1f s; stopped for %.0f ms; %d disk writes",
			c.what, r.Outcome, r.TotalS, migratorapi.Ms(gap), at.Seconds(), r.StopMs, after.Writes)
	}
	return last
}

// runsOnlyOn waits until the guest runs on the host where, and no other host has a domain for it.
func runsOnlyOn(t *testing.T, where *Host, guest string, hosts ...*Host) {
	t.Helper()
	var lists string
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(time.Second) {
		lists = ""
		settled := true
		for _, h := range hosts {
			out, err := h.Run(t.Context(), "xl list | grep "+guest+" || true")
			if err != nil {
				t.Fatal(err)
			}
			lists += h.Name + ": " + out
			words := strings.Fields(out)
			runs := len(words) == 6 && words[0] == guest && !strings.ContainsAny(words[4], "psd")
			settled = settled && (h == where && runs || h != where && out == "")
		}
		if settled {
			return
		}
	}
	t.Errorf("want the guest to run only on %s; xl list prints\n%s", where.Name, lists)
}
