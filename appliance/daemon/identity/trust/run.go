package trust

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/host/clock"
	"bumpless/ha/replicated"
	"bumpless/migrate/link"
)

// Raft is the part of the Raft log that a Store uses.
type Raft interface {
	State() replicated.State
	Leader() string
	// Term is not 0 if this host is the leader.
	Term() uint64
	// Members returns the member IDs that a host has in the Raft configuration.
	Members(host string) []string
	Propose(context.Context, replicated.Command) (replicated.Result, error)
}

// Connections are this host's open connections. A certificate is verified only when a connection begins.
type Connections struct {
	// Recheck closes the connections to the API whose certificates Identify refuses.
	Recheck func()
	// Disconnect closes all connections with a host that were made with HostConfig or ForMigrator.
	Disconnect func(host string)
}

// leavingInterval is how often Enforce checks whether a removed host has left the Raft configuration.
const leavingInterval = 100 * time.Millisecond

// Enforce closes the connections that a change of the members or the revocations forbids, until ctx ends.
func (s *Store) Enforce(ctx context.Context, raft Raft, open Connections) error {
	s.mu.Lock()
	s.raft = raft
	s.mu.Unlock()
	var enforced list
	for {
		now, leaving := s.current(), false
		if s.stale.Swap(false) || !maps.Equal(now.Members, enforced.Members) ||
			!slices.Equal(now.Revoked, enforced.Revoked) {
			open.Recheck()
		}
		for host, serials := range s.certificates() {
			_, member := now.Members[host]
			revoked := slices.DeleteFunc(slices.Clone(serials), func(serial string) bool {
				return s.admitHost(host, serial) == nil
			})
			leaving = leaving || !member && len(revoked) < len(serials)
			if len(revoked) > 0 {
				s.forget(host, revoked)
				s.log.Warn("closing the connections with a host that is removed or revoked", "peer", host)
				open.Disconnect(host)
			}
		}
		enforced = now
		var again <-chan time.Time
		if leaving {
			again = time.After(leavingInterval)
		}
		wake(s.unrecorded)
		select {
		case <-ctx.Done():
			return nil
		case <-s.work:
		case <-again:
		}
	}
}

// certificates returns the serial numbers that each host has presented.
func (s *Store) certificates() map[string][]string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.presented)
}

func (s *Store) forget(host string, serials []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.presented[host] = slices.DeleteFunc(slices.Clone(s.presented[host]), func(serial string) bool {
		return slices.Contains(serials, serial)
	})
}

// proposeTimeout bounds the wait for one Raft command.
const proposeTimeout = 5 * time.Second

// Record commits, while this host is the leader, the certificates that the members use, so that removing a host can
// revoke them. It also commits the revocations that a recovered or new Raft log lacks. It returns when ctx ends.
func (s *Store) Record(ctx context.Context, raft Raft) error {
	if err := s.Reload(); err != nil && s.cas.Load() == nil {
		return err
	}
	// A command is tried once in each term. Otherwise a command that is always refused would fill the log.
	type attempt struct {
		serial string
		revoke bool
	}
	tried, term := map[attempt]bool{}, uint64(0)
	for {
		if now := raft.Term(); now != term {
			term = now
			clear(tried)
		}
		for _, c := range s.missing(raft.State(), link.SerialOf(s.credentials.Pair().Leaf)) {
			a := attempt{revoke: c.RevokeCertificate != nil}
			if a.revoke {
				a.serial = c.RevokeCertificate.Serial
			} else {
				a.serial = c.RegisterCertificate.Serial
			}
			if term == 0 || tried[a] {
				continue
			}
			c.Version = replicated.CommandVersion
			c.By = replicated.Requester{Name: s.self, Role: replicated.RoleHost, AtMs: time.Now().UnixMilli()}
			bounded, cancel := context.WithTimeout(ctx, proposeTimeout)
			r, err := raft.Propose(bounded, c)
			cancel()
			if tried[a] = err == nil; err != nil || !r.OK() {
				s.log.Warn("cannot commit a certificate", "serial", a.serial, "error", errors.Join(err, r.Err()))
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-s.unrecorded:
		case <-time.After(time.Until(clock.NextTick(retryInterval))): // this host may have become the leader
		}
	}
}

// missing returns the commands that add to state what only this host knows. ownSerial is this host's serial number.
func (s *Store) missing(state replicated.State, ownSerial string) (commands []replicated.Command) {
	if state.Config.Revision == 0 {
		return nil
	}
	revoked, used := s.Revocations(), s.certificates()
	used[s.self] = []string{ownSerial}
	for host, serials := range used {
		for _, serial := range serials {
			if _, found := revoked.Find(serial); !found && state.IsMember(host) &&
				!slices.Contains(state.Hosts[host].Certificates, serial) {
				c := replicated.RegisterCertificate{Host: host, Serial: serial}
				commands = append(commands, replicated.Command{RegisterCertificate: &c})
			}
		}
	}
	for _, r := range revoked {
		if !state.Revocations.Covers(r) {
			commands = append(commands, replicated.Command{RevokeCertificate: &replicated.RevokeCertificate{
				Serial: r.Serial, Name: r.Name, RetiredAtMs: r.RetiredAtMs, Reason: "revoked in an earlier Raft log",
			}})
		}
	}
	return commands
}

// Rejection is the source of the alarm that the other hosts refuse this host.
type Rejection struct {
	// Isolated reports whether this host knows no leader.
	Isolated func() bool
	Others   func() []string
	Peer     func(host string) api.Conn
}

// Name implements alarm.Source.
func (Rejection) Name() string { return "membership" }

// askTimeout bounds the request to one host.
const askTimeout = 2 * time.Second

// Read implements alarm.Source. The Raft port gives no reason for a refusal, so Read asks the API.
func (r Rejection) Read(ctx context.Context) ([]api.Alarm, error) {
	if !r.Isolated() {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	others := r.Others()
	answers := make(chan string, len(others))
	for _, host := range others {
		go func() {
			_, err := api.PeerPing.Call(ctx, r.Peer(host), api.Nothing{})
			answers <- api.RejectedCertificate(err)
		}()
	}
	for range others {
		if reason := <-answers; reason != "" {
			return []api.Alarm{api.NewAlarm(api.AlarmHostRejected, api.Subject{}, reason)}, nil
		}
	}
	return nil, nil
}
