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

	"bumpless/ha/plan"
	"bumpless/ha/raftlog/store"
	"bumpless/ha/replicated"
)

// Peer is one host of the site, this host included.
type Peer struct {
	// ID is the host's name, and the DNS name in its certificate.
	ID string
	// Addresses are the host's Raft addresses ("ip:port"), one for each LAN. Datagrams use all of them at once, so
	// a dead LAN does not cause an election. They may change, because Raft identifies members by ID.
	Addresses []string
	// LANs is the number of addresses, at the start of Addresses, that carry the datagrams in normal operation. The
	// others, such as the station bus, are used only while these do not answer. Zero means two.
	LANs int
}

// Config configures the Raft log on one host.
type Config struct {
	ID string
	// Dir holds raft.db and the snapshots, and is created if it is missing. It must survive a power cut, because it
	// stores this host's votes.
	Dir string
	// Listeners accept the other hosts' connections. Close closes them.
	Listeners []net.Listener
	// Serve accepts connections on a listener until it is closed, and limits the connections of strangers. For each
	// connection it calls authenticate in a new goroutine, and then either calls serve or closes the connection.
	Serve func(l net.Listener, authenticate func(net.Conn) (serve func(), err error))
	// Sockets receive the other hosts' datagrams, at the same addresses and port numbers. Close closes them.
	Sockets []net.PacketConn
	// Peers are the hosts in the local configuration. Hosts that were added later are read from the cluster state.
	Peers []Peer
	// TLS must hold this host's certificate, and the site's CA in both RootCAs and ClientCAs. Open sets the other
	// fields on a clone.
	TLS *tls.Config
	// Logger receives the log messages of this package and of Raft. If it is nil, they are discarded.
	Logger *slog.Logger
	// Election is how long followers wait for a message from the leader before they start an election. A shorter
	// timeout speeds up failover, but causes needless elections on a busy machine. Zero means DefaultElection.
	// SetElection changes it at run time.
	Election time.Duration
	// Guests returns the guests that have a process on this host. Other hosts refuse to bootstrap a site while there
	// are any. Nil means that this host cannot run guests.
	Guests func() ([]string, error)
	// Hardware lists the MAC addresses of this machine, which identify it. If the Raft log on disk was written on
	// another machine, this host keeps its entries but joins under a new Raft member ID.
	Hardware []string
	// Boot is the ID of this machine's current boot. A clone with the same member ID has another boot ID.
	Boot string
}

// DefaultElection is the default election timeout. It tolerates the scheduling delays of a host that is booting guests.
const DefaultElection = time.Second

// Snapshot settings. They keep the Raft log short: the cluster state is only a few kilobytes, so a snapshot is cheaper
// than the commands that it replaces.
const (
	snapshotInterval = 30 * time.Second // how often Raft checks whether a snapshot is due
	snapshotCommands = 512              // number of new entries that make a snapshot due
	trailingCommands = 1024             // number of entries kept after a snapshot, for lagging followers
	snapshotsKept    = 2
)

// entriesPerRequest bounds what a lagging follower is sent at once. The request must arrive within
// timeouts.connect, and an entry may hold a whole configuration: eight of 256 KiB take 170 ms at 100 Mbit/s.
const entriesPerRequest = 8

// Log is this host's member of the site's Raft cluster. It lives as long as the daemon, and keeps working if its disk
// fails and later recovers.
type Log struct {
	cfg    Config
	stream *stream
	hub    *hub

	ctx  context.Context // cancelled by Close
	end  context.CancelFunc
	done sync.WaitGroup
	// damaged is true if a write failed because raft.db is corrupt. Only the superviseDisk goroutine accesses it.
	damaged bool
	// whileClosed receives functions that must run while no Raft instance has the log open; see Recover.
	whileClosed chan func()
	// superseded signals that the log of the Raft instance may have been superseded; see giveUp.
	superseded chan struct{}
	// changed signals that the Raft instance has been replaced by a new one.
	changed chan struct{}
	// newLeader is the channel of LeaderChanged.
	newLeader chan struct{}
	// admitting serializes membership changes.
	admitting sync.Mutex
	// candidate is the last member that has caught up and waits for a third host. admitting guards it.
	candidate store.Member

	mu             sync.Mutex
	replica        *replica
	health         Health
	reportedLeader string // the leader according to another host, received at reportedAt
	reportedAt     time.Time
	begin          bootstrapState
	newest         replicated.Lineage  // the newest log that this host knows
	boots          map[string]liveBoot // by host
	// lastTransfer is when a disk problem last made this host transfer the leadership.
	lastTransfer time.Time
	// electionSet is when SetElection last changed the election timeout.
	electionSet time.Time
}

// Open starts this host's Raft member. A host without a log waits until a leader admits it or Begin is called. A
// damaged log is quarantined. While the disk is not writable, the host keeps the log in memory and does not vote. Open
// returns an error only if cfg is unusable.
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
	l := &Log{
		cfg:         cfg,
		ctx:         ctx,
		end:         end,
		whileClosed: make(chan func()),
		superseded:  make(chan struct{}, 1),
		boots:       map[string]liveBoot{},
		changed:     make(chan struct{}, 1),
		newLeader:   make(chan struct{}, 1),
		hub:         newHub(),
	}
	l.stream = newStream(cfg, l.peers, l.handleQuery)
	l.stream.identity, l.stream.checkSender = l.Identity, l.checkSender
	r, err := l.openAny()
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open replicated log in %s: %w", cfg.Dir, err), l.stream.Close())
	}
	l.use(r)
	for _, ln := range cfg.Listeners {
		go cfg.Serve(ln, l.stream.authenticate)
	}
	for _, socket := range cfg.Sockets {
		go l.stream.server.Serve(socket)
	}
	l.done.Go(l.superviseDisk)
	l.done.Go(l.joinLoop)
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
		return errors.New("this host is not listed among the site's hosts; correct the configuration")
	case len(c.Listeners) == 0 || c.Serve == nil || len(c.Sockets) == 0:
		return errors.New("no listener is configured for Raft connections or datagrams")
	case c.TLS == nil || len(c.TLS.Certificates) == 0 || c.TLS.RootCAs == nil || c.TLS.ClientCAs == nil:
		return errors.New("the TLS configuration needs this host's certificate, " +
			"and the site's CA in RootCAs and ClientCAs")
	}
	return nil
}

// peers returns the hosts of Config.Peers merged with the hosts in the cluster state.
func (l *Log) peers() []Peer {
	list := slices.Clone(l.cfg.Peers)
	for name, h := range l.State().Hosts {
		if len(h.LogAddresses) == 0 || h.Service == plan.Removed {
			continue
		}
		i := slices.IndexFunc(list, func(p Peer) bool { return p.ID == name })
		if i < 0 {
			list = append(list, Peer{ID: name, Addresses: h.LogAddresses})
			continue
		}
		for _, a := range h.LogAddresses { // these may be newer than Config.Peers
			if !slices.Contains(list[i].Addresses, a) {
				list[i].Addresses = append(slices.Clone(list[i].Addresses), a)
			}
		}
	}
	return list
}

// use makes r this host's current Raft instance and routes incoming connections to it.
func (l *Log) use(r *replica) {
	l.mu.Lock()
	l.replica = r
	l.mu.Unlock()
	l.learn(r.store.Lineage())
	if newest := l.newestLog(); newest.Supersedes(r.store.Lineage()) { // it was superseded while r was being opened
		l.giveUp(r, newest)
	}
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

// State returns the newest applied cluster state. Callers must not modify it.
func (l *Log) State() replicated.State { return l.hub.newest() }

// Leader returns the name of the presumed leader, or "" if none is known. If the leader cannot reach this host or has
// not admitted it yet, the name comes from the answers of other hosts.
func (l *Log) Leader() string {
	if leader := l.running().leader(); leader != "" {
		return leader
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.reportedAt) > l.stream.timeouts.reportedLeader() {
		return ""
	}
	return l.reportedLeader
}

// LeaderChanged returns a channel that has a value after this host has learned of a leader, or has lost its leader. It
// serves one reader.
func (l *Log) LeaderChanged() <-chan struct{} { return l.newLeader }

func (l *Log) announceLeader() {
	select {
	case l.newLeader <- struct{}{}:
	default:
	}
}

// Term returns the current Raft term if this host is the leader and has applied all entries of earlier leaders.
// Otherwise it returns 0.
func (l *Log) Term() uint64 {
	term, _ := l.running().leads()
	return term
}

// Close stops this host's Raft instance and releases its files and network ports.
func (l *Log) Close() error {
	l.end()
	l.done.Wait()
	err := errors.Join(l.running().close(), l.stream.Close())
	l.hub.close()
	return err
}
