package raftlog

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"log/slog"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"bumpless/ha/replicated"
	"bumpless/migrate/listener"
)

// site is a test cluster of three hosts on the loopback interface, with its own CA.
type site struct {
	t     *testing.T
	ca    *x509.Certificate
	key   *ecdsa.PrivateKey
	pool  *x509.CertPool
	dir   string
	peers []Peer
	logs  map[string]*Log

	loses       atomic.Pointer[func() bool]
	connections atomic.Int64
}

const patience = 40 * time.Second // a busy machine needs ten times what an idle one does

func newSite(t *testing.T) *site {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(t, err)
	template := &x509.Certificate{
		SerialNumber:          big.NewInt(1),
		Subject:               pkix.Name{CommonName: "site"},
		IsCA:                  true,
		BasicConstraintsValid: true,
		NotBefore:             time.Now().Add(-time.Hour),
		NotAfter:              time.Now().Add(time.Hour),
		KeyUsage:              x509.KeyUsageCertSign,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	must(t, err)
	ca, err := x509.ParseCertificate(der)
	must(t, err)
	s := &site{t: t, ca: ca, key: key, pool: x509.NewCertPool(), dir: t.TempDir(), logs: map[string]*Log{}}
	s.pool.AddCert(ca)
	for _, id := range []string{"host-a", "host-b", "witness"} {
		s.peers = append(s.peers, Peer{ID: id, Addresses: []string{freeAddress(t), freeAddress(t)}})
	}
	t.Cleanup(func() {
		for _, l := range s.logs {
			l.Close()
		}
	})
	return s
}

// listeners opens a listener on each address of the host.
func (s *site) listeners(id string) (list []net.Listener) {
	for _, p := range s.peers {
		for _, address := range p.Addresses {
			if p.ID == id {
				ln, err := net.Listen("tcp", address)
				must(s.t, err)
				list = append(list, countingListener{ln, s})
			}
		}
	}
	return list
}

// sockets opens a UDP socket on each address of the host.
func (s *site) sockets(id string) (list []net.PacketConn) {
	for _, p := range s.peers {
		for _, address := range p.Addresses {
			if p.ID == id {
				socket, err := net.ListenPacket("udp", address)
				must(s.t, err)
				list = append(list, faultySocket{socket, s})
			}
		}
	}
	return list
}

// faultySocket loses the requests for which site.loses returns true.
type faultySocket struct {
	net.PacketConn
	site *site
}

func (f faultySocket) ReadFrom(b []byte) (int, net.Addr, error) {
	for {
		n, from, err := f.PacketConn.ReadFrom(b)
		if loses := f.site.loses.Load(); err != nil || loses == nil || !(*loses)() {
			return n, from, err
		}
	}
}

// countingListener counts its connections in site.connections.
type countingListener struct {
	net.Listener
	site *site
}

func (l countingListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err == nil {
		l.site.connections.Add(1)
	}
	return conn, err
}

var portsUsed atomic.Int32

// freeAddress returns a loopback address that stays free. No other process uses its IP, no port is returned twice, and
// the ports lie below those that the kernel assigns.
func freeAddress(t *testing.T) string {
	pid := os.Getpid()
	var err error
	for range 100 { // skip ports on which another program listens for all addresses
		address := fmt.Sprintf("127.%d.%d.%d:%d", 1+pid>>16&0x7f, pid>>8&0xff, pid&0xff, 2000+portsUsed.Add(1)%8000)
		var ln net.Listener
		if ln, err = net.Listen("tcp", address); err == nil {
			must(t, ln.Close())
			return address
		}
	}
	t.Fatal(err)
	return ""
}

func (s *site) tls(name string) *tls.Config {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(s.t, err)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(2),
		Subject:      pkix.Name{CommonName: name},
		DNSNames:     []string{name},
		NotBefore:    time.Now().Add(-time.Hour),
		NotAfter:     time.Now().Add(time.Hour),
		ExtKeyUsage:  []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, s.ca, &key.PublicKey, s.key)
	must(s.t, err)
	return &tls.Config{
		Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}},
		RootCAs:      s.pool,
		ClientCAs:    s.pool,
	}
}

func (s *site) config(id string) Config {
	for _, p := range s.peers {
		if p.ID == id {
			return Config{
				ID:       id,
				Dir:      s.dirOf(id),
				Peers:    slices.Clone(s.peers),
				TLS:      s.tls(id),
				Serve:    (&listener.Guard{Report: func(listener.Refusals) {}}).Serve,
				Election: 500 * time.Millisecond,
			}
		}
	}
	s.t.Fatalf("no host %s", id)
	return Config{}
}

func (s *site) dirOf(id string) string { return filepath.Join(s.dir, id) }

// open starts the given hosts without bootstrapping the cluster.
func (s *site) open(ids ...string) {
	s.t.Helper()
	for _, id := range ids {
		cfg := s.config(id)
		cfg.Listeners, cfg.Sockets = s.listeners(id), s.sockets(id)
		if testing.Verbose() {
			cfg.Logger = slog.New(slog.NewTextHandler(s.t.Output(),
				&slog.HandlerOptions{Level: slog.LevelInfo})).With("host", id)
		}
		l, err := Open(cfg)
		must(s.t, err)
		s.logs[id] = l
	}
}

// begin bootstraps the cluster on host-a and waits until all open hosts are voters.
func (s *site) begin() {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	var absent []string
	for _, p := range s.peers {
		if s.logs[p.ID] == nil {
			absent = append(absent, p.ID)
		}
	}
	// Begin changes nothing unless all open hosts answer in time. On a busy machine they may be late.
	_, err := s.logs["host-a"].Begin(ctx, BeginOptions{Absent: absent})
	for err != nil && strings.Contains(err.Error(), "does not answer") && ctx.Err() == nil {
		s.t.Log(err)
		time.Sleep(100 * time.Millisecond)
		_, err = s.logs["host-a"].Begin(ctx, BeginOptions{Absent: absent})
	}
	must(s.t, err)
	s.allVote()
}

func (s *site) allVote() {
	s.t.Helper()
	for id, l := range s.logs {
		s.eventually(id+" votes", func() bool { return l.running().isActiveMember() && l.running().votes() })
	}
}

// newStartedSite returns a bootstrapped cluster with three voters.
func newStartedSite(t *testing.T) *site {
	t.Helper()
	s := newSite(t)
	s.open("host-a", "host-b", "witness")
	s.begin()
	return s
}

func (s *site) stop(id string) {
	s.t.Helper()
	must(s.t, s.logs[id].Close())
	delete(s.logs, id)
}

// propose submits c to each host in turn until the leader accepts it. It returns the leader's name and the result.
func (s *site) propose(c replicated.Command) (string, replicated.Result) {
	s.t.Helper()
	var last error
	for end := time.Now().Add(patience); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		for id, l := range s.logs {
			ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
			r, err := l.Propose(ctx, c)
			cancel()
			if err == nil {
				return id, r
			}
			last = err
		}
	}
	s.t.Fatalf("no leader within %v: %v", patience, last)
	return "", replicated.Result{}
}

func (s *site) eventually(what string, ok func() bool) {
	s.t.Helper()
	for end := time.Now().Add(patience); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		if ok() {
			return
		}
	}
	s.t.Fatalf("not within %v: %s", patience, what)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func register(name string) replicated.Command {
	return replicated.Command{
		By:      replicated.Requester{Name: "test", Role: replicated.RoleHost},
		AddHost: &replicated.AddHost{HostSpec: replicated.HostSpec{Name: name, Role: replicated.Server}},
	}
}

func TestACommandReachesEveryHost(t *testing.T) {
	t.Parallel()
	s := newStartedSite(t)
	_, r := s.propose(register("x"))
	must(t, r.Err())
	for id, l := range s.logs {
		s.eventually(id+" knows host x", func() bool { _, ok := l.State().Hosts["x"]; return ok })
	}
}

func TestARefusalIsAResultAndNoError(t *testing.T) {
	t.Parallel()
	s := newStartedSite(t)
	_, r := s.propose(replicated.Command{})
	if r.OK() || r.Code != replicated.Malformed {
		t.Errorf("Propose(empty command) = %+v; want code %s", r, replicated.Malformed)
	}
}

func TestAFollowerNamesTheLeader(t *testing.T) {
	t.Parallel()
	s := newStartedSite(t)
	leader, _ := s.propose(register("x"))
	for id, l := range s.logs {
		if id == leader {
			continue
		}
		s.eventually(id+" names the leader", func() bool {
			_, err := l.Propose(context.Background(), register("y"))
			var other *NotLeaderError
			return errors.As(err, &other) && errors.Is(err, ErrNotLeader) && other.Leader == leader
		})
	}
}

func TestWithoutALeaderTheQuorumOfTheSiteIsNamed(t *testing.T) {
	t.Parallel()
	for hosts, want := range map[int]string{
		1: "are 1 of the site's 1 hosts up",
		3: "are 2 of the site's 3 hosts up",
		5: "are 3 of the site's 5 hosts up",
	} {
		if got := (&NotLeaderError{Hosts: hosts}).Error(); !strings.Contains(got, want) {
			t.Errorf("NotLeaderError of %d hosts = %q; want %q", hosts, got, want)
		}
	}
	s := newSite(t)
	s.open("host-a")
	_, err := s.logs["host-a"].Propose(context.Background(), register("x"))
	if err == nil || !strings.Contains(err.Error(), "are 2 of the site's 3 hosts up") {
		t.Errorf("Propose() on one host of three = %v; want the quorum named", err)
	}
}

func TestClusterSurvivesLeaderRestart(t *testing.T) {
	t.Parallel()
	s := newStartedSite(t)
	leader, _ := s.propose(register("x"))
	s.stop(leader)
	_, r := s.propose(register("y"))
	must(t, r.Err())
	s.open(leader)
	s.eventually("the restarted host caught up", func() bool { return len(s.logs[leader].State().Hosts) == 2 })
}

func TestConfirmNeedsAQuorumNow(t *testing.T) {
	t.Parallel()
	s := newStartedSite(t)
	leader, r := s.propose(register("x"))
	l := s.logs[leader]
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	index, err := l.Confirm(ctx)
	if err != nil || index < r.Index {
		t.Fatalf("Confirm() = %d, %v; want at least index %d", index, err, r.Index)
	}
	for id := range s.logs {
		if id != leader {
			s.stop(id)
		}
	}
	if _, err := l.Confirm(ctx); !errors.Is(err, ErrNotLeader) {
		t.Errorf("Confirm() without the others: %v; want ErrNotLeader", err)
	}
}

func TestConfirmFailsOnceAPeerHasVotedForAnother(t *testing.T) {
	t.Parallel()
	s := newStartedSite(t)
	leader, _ := s.propose(register("x"))
	l := s.logs[leader]
	for id, other := range s.logs {
		if id != leader {
			other.running().layer.term = func() uint64 { return l.Term() + 1 } // as after a vote in a newer term
		}
	}
	if _, err := l.Confirm(context.Background()); !errors.Is(err, ErrNotLeader) {
		t.Errorf("Confirm() with voters in a newer term: %v; want ErrNotLeader", err)
	}
}

func TestStatesArriveBeforeLeadership(t *testing.T) {
	t.Parallel()
	s := newStartedSite(t)
	first, r := s.propose(register("x"))
	watch := map[string]<-chan Update{}
	for id, l := range s.logs {
		if id != first {
			watch[id], _ = l.Subscribe()
		}
	}
	s.stop(first)
	found := make(chan error, 2)
	for id, updates := range watch {
		go func() {
			var index uint64
			for u := range updates {
				if u.Log != nil {
					continue
				}
				if u.State != nil {
					index = u.State.Index
				} else if u.Leader.Leads && index < r.Index {
					found <- fmt.Errorf("%s leads at index %d; want at least %d", id, index, r.Index)
					return
				} else if u.Leader.Leads {
					found <- nil
					return
				}
			}
		}()
	}
	select {
	case err := <-found:
		must(t, err)
	case <-time.After(patience):
		t.Fatalf("no host became the leader within %v", patience)
	}
}

func TestUntrustedClientIsRejected(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.open("host-a")
	address := s.peers[0].Addresses[0]
	other := newSite(t)
	for name, config := range map[string]*tls.Config{
		"another CA":            other.tls("host-b"),
		"no host of the site":   s.tls("laptop"),
		"no certificate at all": {RootCAs: s.pool},
	} {
		config.RootCAs, config.ServerName = s.pool, "host-a"
		conn, err := tls.Dial("tcp", address, config)
		if err != nil {
			continue // refused in the handshake
		}
		must(t, conn.SetDeadline(time.Now().Add(patience)))
		_, werr := conn.Write(greeting{kind: kindSession, text: "host-a"}.encode())
		if n, err := conn.Read(make([]byte, 1)); err == nil {
			t.Errorf("%s: answered with %d bytes (write: %v); want a closed connection", name, n, werr)
		}
		conn.Close()
	}
}

func TestDialVerifiesHostName(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.open("host-a", "host-b")
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	lying := Peer{ID: "witness", Addresses: s.peers[1].Addresses} // these are the addresses of host-b
	if conn, _, err := s.logs["host-a"].stream.dial(ctx, lying, kindSession, "witness"); err == nil {
		conn.Close()
		t.Error("dial(witness) at host-b's address succeeded; want a certificate error")
	}
}

func TestDialSkipsDeadLAN(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.open("host-a", "host-b")
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	halfDead := Peer{ID: "host-b", Addresses: []string{"127.0.0.1:1", s.peers[1].Addresses[1]}}
	conn, lan, err := s.logs["host-a"].stream.dial(ctx, halfDead, kindSession, "host-b")
	must(t, err)
	conn.Close()
	if lan != 1 {
		t.Errorf("dial() used address %d; want 1", lan)
	}
}

func TestOpenRefusesAConfigurationThatCannotWork(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	for name, spoil := range map[string]func(*Config){
		"not among the peers": func(c *Config) { c.ID = "host-z" },
		"nowhere to listen":   func(c *Config) { c.Listeners = nil },
		"no socket":           func(c *Config) { c.Sockets = nil },
		"no certificates":     func(c *Config) { c.TLS = &tls.Config{} },
		"a peer twice":        func(c *Config) { c.Peers = append(c.Peers, c.Peers[0]) },
		"a peer nowhere":      func(c *Config) { c.Peers = append(c.Peers, Peer{ID: "x"}) },
	} {
		c := s.config("host-a")
		listeners, sockets := s.listeners("host-a"), s.sockets("host-a")
		c.Listeners, c.Sockets = listeners, sockets
		c.Peers = append([]Peer(nil), c.Peers...)
		spoil(&c)
		if l, err := Open(c); err == nil {
			l.Close()
			t.Errorf("Open with %s succeeded; want an error", name)
		}
		for i, ln := range listeners {
			ln.Close()
			sockets[i].Close()
		}
	}
}

func TestASnapshotRestoresTheSameState(t *testing.T) {
	t.Parallel()
	s := newStartedSite(t)
	for i := range 10 {
		s.propose(register(fmt.Sprintf("host-%d", i)))
	}
	leader, r := s.propose(register("last"))
	must(t, s.logs[leader].running().raft.Snapshot().Error())
	want := s.logs[leader].State()
	s.stop(leader)
	s.open(leader)
	s.eventually("the snapshot is back", func() bool { return s.logs[leader].State().Index >= r.Index })
	if got := s.logs[leader].State(); len(got.Hosts) != len(want.Hosts) {
		t.Errorf("after a restart the state has %d hosts; want %d", len(got.Hosts), len(want.Hosts))
	}
}

// votes reports whether this replica is a voter.
func (r *replica) votes() bool { return suffrage(r.servers(), r.self) == voter }
