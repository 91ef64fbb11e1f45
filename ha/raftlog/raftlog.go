package raftlog

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"

	"bumpless/ha/replicated"
)

// Peer is one host of the site, this host included.
type Peer struct {
	// ID is the host's name, and the DNS name in its certificate.
	ID string
	// Addresses ("ip:port") of its log, one for each LAN. They are dialled nearly
	// together, so that a dead LAN costs no election. They may change: nothing in the
	// log depends on them.
	Addresses []string
}

// Config of the log on one host.
type Config struct {
	ID string
	// Dir holds raft.db and the snapshots; created if missing. It must be on
	// a disk that survives a power cut: votes are kept there.
	Dir string
	// Listeners accept the other hosts' connections. Close closes them.
	Listeners []net.Listener
	// Peers are the hosts of the site file. Hosts that were added later are found in
	// the log itself.
	Peers []Peer
	// TLS holds this host's certificate and, as RootCAs and ClientCAs, the
	// site's. The remaining fields are set here.
	TLS *tls.Config
	// Logger receives raft's own lines; nil drops them.
	Logger *slog.Logger
	// Election is how long a silent leader is borne before the others elect a
	// new one. Shorter: quicker failover; too short: elections on a busy
	// machine. Zero is DefaultElection. SetElection changes it.
	Election time.Duration
	// Guests names the guests of which a process lives on this host: nobody may begin a
	// new log beside them. nil: none can.
	Guests func() ([]string, error)
	// Hardware lists addresses of this machine's network ports, which no other machine has.
	// A log that was written on another machine is taken over without its votes.
	Hardware []string
}

// DefaultElection rides out scheduling gaps of a machine that boots guests.
const DefaultElection = time.Second

// The log is kept short: a State is a few kilobytes, so that a snapshot is
// cheaper than the commands that it replaces.
const (
	snapshotEvery    = 30 * time.Second // looked for this often
	snapshotCommands = 512              // and taken after so many entries
	trailingCommands = 1024             // kept for followers that lag a little
	snapshotsKept    = 2
)

// entriesPerRequest bounds what a lagging follower is sent at once. The request must arrive within one election
// timeout, and an entry may hold a whole configuration: eight of 256 KiB take 170 ms at 100 Mbit/s.
const entriesPerRequest = 8

// Log is this host's part in the site's log, for as long as the daemon lives. Its disk may
// fail and come back meanwhile.
type Log struct {
	cfg    Config
	stream *stream
	hub    *hub

	ctx  context.Context // ends with Close
	end  context.CancelFunc
	done sync.WaitGroup
	// damaged: the file could not be written, and not for want of a disk. keep has it.
	damaged bool
	// between runs a function while no replica is open, see Recover.
	between chan func()
	// changed says that another replica is in use.
	changed chan struct{}
	// admitting: one change of the members at a time.
	admitting sync.Mutex

	mu      sync.Mutex
	replica *replica
	health  Health
	told    string // the leader's name, by another host, at toldAt
	toldAt  time.Time
	begin   beginning
	// gaveAway is when a slow disk made this host give the leadership away.
	gaveAway time.Time
	// electionSet is when SetElection last changed the election timeout.
	electionSet time.Time
}

// Open starts this host's part in the log. A host without a log waits until a leader takes
// it in, or a person begins the site's log (Begin). A damaged log is set aside. While the disk
// does not serve, the host follows the log in memory and does not vote. An error means
// that cfg cannot work.
func Open(cfg Config) (*Log, error) {
	if err := cfg.check(); err != nil {
		return nil, fmt.Errorf("open replicated log of host %q: %w", cfg.ID, err)
	}
	if cfg.Election == 0 {
		cfg.Election = DefaultElection
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if cfg.Guests == nil {
		cfg.Guests = func() ([]string, error) { return nil, nil }
	}
	ctx, end := context.WithCancel(context.Background())
	l := &Log{cfg: cfg, ctx: ctx, end: end, between: make(chan func()), changed: make(chan struct{}, 1), hub: newHub()}
	l.stream = newStream(cfg, l.peers, l.asked)
	r, err := l.openAny()
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open replicated log in %s: %w", cfg.Dir, err), l.stream.Close())
	}
	l.use(r)
	for _, ln := range cfg.Listeners {
		go l.stream.serve(ln)
	}
	l.done.Go(l.keep)
	l.done.Go(l.takePart)
	return l, nil
}

func (c Config) check() error {
	seen := map[string]bool{}
	for _, p := range c.Peers {
		if p.ID == "" || len(p.Addresses) == 0 {
			return fmt.Errorf("peer %q has %d addresses: a peer needs a name and at least one", p.ID, len(p.Addresses))
		}
		if seen[p.ID] {
			return fmt.Errorf("peer %q is listed twice", p.ID)
		}
		seen[p.ID] = true
	}
	switch {
	case !seen[c.ID]:
		return errors.New("this host is not among the peers: correct the site file")
	case len(c.Listeners) == 0:
		return errors.New("no listener for the other hosts")
	case c.TLS == nil || len(c.TLS.Certificates) == 0 || c.TLS.RootCAs == nil || c.TLS.ClientCAs == nil:
		return errors.New("TLS needs this host's certificate and the site's authority for both directions")
	}
	return nil
}

// peers are the hosts of the site file, and those that only the log knows.
func (l *Log) peers() []Peer {
	list := slices.Clone(l.cfg.Peers)
	for name, h := range l.State().Hosts {
		if len(h.LogAddresses) == 0 || h.Service == replicated.Removed {
			continue
		}
		i := slices.IndexFunc(list, func(p Peer) bool { return p.ID == name })
		if i < 0 {
			list = append(list, Peer{ID: name, Addresses: h.LogAddresses})
			continue
		}
		for _, a := range h.LogAddresses { // newer than this host's site file, perhaps
			if !slices.Contains(list[i].Addresses, a) {
				list[i].Addresses = append(slices.Clone(list[i].Addresses), a)
			}
		}
	}
	return list
}

// use the replica from now on: it gets the other hosts' connections.
func (l *Log) use(r *replica) {
	l.mu.Lock()
	l.replica = r
	l.mu.Unlock()
	l.stream.attach(r.layer)
	select {
	case l.changed <- struct{}{}:
	default:
	}
}

func (l *Log) running() *replica {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.replica
}

// State returns the newest applied state. It is a value that nobody changes.
func (l *Log) State() replicated.State { return l.hub.newest() }

// Leader returns the name of the leader as this host believes it, "" if unknown. A host that
// the leader does not reach, or has not taken in yet, knows it from the others.
func (l *Log) Leader() string {
	if leader := l.running().leader(); leader != "" {
		return leader
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.toldAt) > l.stream.timeouts.told() {
		return ""
	}
	return l.told
}

// Term in which this host leads and has applied everything of earlier leaders; 0
// when it does not.
func (l *Log) Term() uint64 {
	term, _ := l.running().leads()
	return term
}

// Close stops the replica and releases its store and ports.
func (l *Log) Close() error {
	l.end()
	l.done.Wait()
	err := errors.Join(l.running().close(), l.stream.Close())
	l.hub.close()
	return err
}
