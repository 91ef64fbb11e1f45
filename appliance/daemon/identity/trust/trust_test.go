package trust

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/monitor/alarm"
	"bumpless/appliance/identity/pki"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// site has the servers a and b and the witness w. Its stores belong to host a.
type site struct {
	config.Site
	t *testing.T
}

func newSite(t *testing.T) site {
	s := site{config.Site{StateDir: t.TempDir(), PKIDir: t.TempDir(), Hosts: []config.Host{
		{Name: "a", Role: config.Server}, {Name: "b", Role: config.Server}, {Name: "w", Role: config.Witness},
	}}, t}
	ca, err := pki.Init(s.PKIDir, "north")
	must(t, err)
	must(t, errors.Join(ca.Host("a"), ca.Host("b"), ca.Host("w"), ca.Host("stranger"), ca.Operator("eva", api.Engineer),
		ca.LogReceiver("logs"), ca.Relay("relay")))
	return s
}

func (s site) open() *Store {
	log := slog.New(slog.DiscardHandler)
	return Open(s.Site, "a", alarm.NewRegistry("a", log), log)
}

func (s site) serial(name string) string {
	serial, err := pki.SerialOf(FilesOf(s.Site, name).Cert)
	must(s.t, err)
	return serial
}

// role returns the role that the API gives to a certificate, or "" if it refuses the certificate.
func (s site) role(store *Store, name string) string {
	c, err := pki.Load(FilesOf(s.Site, name).Cert)
	must(s.t, err)
	caller, err := store.Identify(c)
	if err != nil {
		return ""
	}
	return caller.Role
}

// admits reports whether the Raft port completes a handshake with the named certificate.
func (s site) admits(store *Store, name string) bool {
	serving, err := store.HostConfig()
	must(s.t, err)
	calling, err := FilesOf(s.Site, name).Load()
	must(s.t, err)
	calling.ServerName = "a"
	near, far := net.Pipe()
	var client sync.WaitGroup
	client.Go(func() { _, _ = tls.Client(far, calling).Read(make([]byte, 1)) }) // only the server's verdict counts
	err = tls.Server(near, serving).Handshake()
	near.Close()
	client.Wait()
	return err == nil
}

func stateAt(index uint64, removed string, revoked ...replicated.Revocation) replicated.State {
	s := replicated.NewState()
	s.Site.ID, s.Index, s.Config.Revision, s.Revocations = "log", index, 1, revoked
	for name, role := range map[string]replicated.Role{"a": "server", "b": "server", "w": "witness"} {
		s.Hosts[name] = replicated.Host{Name: name, Role: role, Service: plan.InService}
	}
	if h, ok := s.Hosts[removed]; ok {
		h.Service = plan.Removed
		s.Hosts[removed] = h
	}
	return s
}

func TestEachCertificateHasOnlyItsRole(t *testing.T) {
	s := newSite(t)
	store := s.open()
	for name, want := range map[string]string{
		"b": api.ServerRole, "w": api.WitnessRole, "eva": api.Engineer, "stranger": "", "logs": "", "relay": "",
	} {
		if got := s.role(store, name); got != want {
			t.Errorf("the role of %s = %q; want %q", name, got, want)
		}
		if got := s.admits(store, name); got != (name == "b" || name == "w") {
			t.Errorf("the Raft port admits %s = %v", name, got)
		}
	}
	// The name of a member is not enough.
	ca, err := pki.Open(s.PKIDir)
	must(t, err)
	must(t, errors.Join(os.Remove(FilesOf(s.Site, "b").Cert), os.Remove(FilesOf(s.Site, "b").Key), ca.Relay("b")))
	if s.admits(store, "b") || store.ForMigrator().Role != pki.HostRole {
		t.Error("a relay's certificate with the name of a server is accepted")
	}
}

func TestARestartedHostRemembersAndIgnoresOlderStates(t *testing.T) {
	s := newSite(t)
	store := s.open()
	store.Follow(stateAt(9, "w", replicated.Revocation{Serial: s.serial("eva")}))
	must(t, store.write())
	store = s.open()
	for _, replayed := range []replicated.State{replicated.NewState(), stateAt(3, "")} {
		if store.Follow(replayed); s.role(store, "eva") != "" || s.role(store, "w") != "" || s.admits(store, "w") {
			t.Errorf("after the state %d, the revoked user or the removed witness is accepted", replayed.Index)
		}
	}
	if store.Follow(stateAt(10, "")); s.role(store, "w") != api.WitnessRole || s.role(store, "eva") != "" {
		t.Error("after a new join, want the witness accepted and the user still refused")
	}
}

func TestADamagedFileRefusesUsersUntilAStateArrives(t *testing.T) {
	s := newSite(t)
	must(t, os.WriteFile(filepath.Join(s.StateDir, FileName), []byte("{"), 0o600))
	store := s.open()
	if store.Follow(replicated.NewState()); s.role(store, "eva") != "" || !s.admits(store, "b") {
		t.Error("want the user refused, and the other server accepted")
	}
	if store.Follow(stateAt(1, "")); s.role(store, "eva") != api.Engineer {
		t.Error("after a cluster state, the user is still refused")
	}
}

// fakeRaft is the Raft log of the leader a.
type fakeRaft struct {
	mu     sync.Mutex
	state  replicated.State
	voters []string
	leader string
}

func (r *fakeRaft) do(f func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f()
}

func (r *fakeRaft) State() (s replicated.State) { r.do(func() { s = r.state }); return s }
func (r *fakeRaft) Leader() (leader string)     { r.do(func() { leader = r.leader }); return leader }
func (r *fakeRaft) Term() uint64                { return 1 }

func (r *fakeRaft) Members(host string) (list []string) {
	r.do(func() { list = slices.DeleteFunc(slices.Clone(r.voters), func(v string) bool { return v != host }) })
	return list
}

func (r *fakeRaft) Propose(_ context.Context, c replicated.Command) (result replicated.Result, _ error) {
	r.do(func() { r.state, result = replicated.Apply(r.state, c) })
	return result, nil
}

func TestARemovedHostKeepsItsRaftConnectionsOnlyUntilItHasNoVote(t *testing.T) {
	s := newSite(t)
	synctest.Test(t, func(t *testing.T) {
		store, raft := s.open(), &fakeRaft{voters: []string{"a", "b", "w"}}
		closed := make(chan string, 8)
		go store.Enforce(t.Context(), raft, Connections{func() {}, func(host string) { closed <- host }})
		settle := func(what string, want ...string) {
			time.Sleep(time.Second)
			var got []string
			for len(closed) > 0 {
				got = append(got, <-closed)
			}
			if !slices.Equal(got, want) {
				t.Errorf("%s: closed the connections with %q; want %q", what, got, want)
			}
		}
		if !s.admits(store, "w") || !s.admits(store, "b") {
			t.Fatal("a member is refused")
		}
		retired := replicated.Revocation{Serial: s.serial("w"), RetiredAtMs: 1}
		store.Follow(stateAt(1, "w", retired))
		if settle("removed"); !s.admits(store, "w") || s.role(store, "w") != "" {
			t.Error("a removed voter: want it accepted at the Raft port, and refused at the API")
		}
		raft.do(func() { raft.voters, raft.leader = []string{"a", "b"}, "w" })
		store.Follow(stateAt(2, "w", retired))
		if settle("without a vote", "w"); s.admits(store, "w") {
			t.Error("a removed host without a vote is accepted")
		}
		store.Follow(stateAt(3, "w", retired, replicated.Revocation{Serial: s.serial("b")}))
		if settle("revoked", "b"); s.admits(store, "b") {
			t.Error("a revoked server is accepted")
		}
		if raft.do(func() { raft.leader = "stranger" }); !s.admits(store, "stranger") {
			t.Error("a leader that has joined while this host was off is refused")
		}
	})
}

func TestTheLeaderCommitsCertificatesAndTheRevocationsOfAnEarlierLog(t *testing.T) {
	s := newSite(t)
	synctest.Test(t, func(t *testing.T) {
		store, raft := s.open(), &fakeRaft{state: stateAt(1, "")}
		store.Follow(stateAt(9, "", replicated.Revocation{Serial: s.serial("eva")}))
		s.admits(store, "b")
		go store.Record(t.Context(), raft)
		time.Sleep(time.Minute)
		got := raft.State()
		if !slices.Equal(got.Hosts["a"].Certificates, []string{s.serial("a")}) || !got.Revoked(s.serial("eva")) ||
			!slices.Equal(got.Hosts["b"].Certificates, []string{s.serial("b")}) || got.Index != 4 {
			t.Errorf("the state has %+v and %v at index %d; want two certificates and one revocation, at index 4",
				got.Hosts, got.Revocations, got.Index)
		}
	})
}

func FuzzParse(f *testing.F) {
	f.Add([]byte(`{"version":1,"members":{"a":"server"},"revoked":[{"serial":"1f"}]}`))
	f.Add([]byte(strings.Repeat("[", 100)))
	f.Fuzz(func(t *testing.T, b []byte) {
		if l, err := parse(bytes.NewReader(b)); err == nil && len(l.after(stateAt(1, "")).Revoked) > maxRevoked {
			t.Errorf("the list has more than %d revocations", maxRevoked)
		}
	})
}

// A host that was off while another host was added must not look as if it knew of a revocation.
func TestUnknownHostIsNotRefusedAsRevoked(t *testing.T) {
	s := newSite(t)
	store := s.open()
	store.Follow(replicated.State{Revocations: replicated.Revocations{{Serial: s.serial("b")}}})
	for host, revoked := range map[string]bool{"stranger": false, "b": true} {
		c, err := pki.Load(FilesOf(s.Site, host).Cert)
		must(t, err)
		if _, err = store.Identify(c); api.RejectedCertificate(err) == "" || (api.RevokedHost(err) != "") != revoked {
			t.Errorf("Identify(%s) = %#v; want a refusal, with revoked = %v", host, err, revoked)
		}
	}
}
