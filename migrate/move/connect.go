package move

import (
	"bufio"
	"context"
	"errors"
	"time"

	"bumpless/migrate/bandwidth"
	"bumpless/migrate/digest"
	"bumpless/migrate/link"
	"bumpless/migrate/migratorapi"
	"bumpless/migrate/policy"
	"bumpless/migrate/send"
)

// connect opens the connections for memory to the migrator on the destination host. It sends a HELLO
// message on each connection and reads the destination's answer.
func (s *source) connect(ctx context.Context) error {
	config, err := s.cfg.TLS.Load()
	if err != nil {
		return err
	}
	key, err := digest.NewKey()
	if err != nil {
		return err
	}
	if s.remote.hasher, err = digest.NewHasher(key); err != nil {
		return err
	}
	to, err := dialAll(s.cfg.Addresses, s.cfg.Connections)
	if err != nil {
		return err
	}
	if len(to.unreached) > 0 {
		s.daemon.Report(migratorapi.Event{
			Phase:       migratorapi.Connecting,
			AtMs:        migratorapi.Ms(time.Since(s.began)),
			Unreachable: errors.Join(to.unreached...).Error(),
		})
	}
	conns, err := introduceAll(ctx, to.conns, identity{config, s.cfg.Peer, &s.remote.meter}, func(i int) hello {
		return s.introduction(key, i, len(to.conns))
	})
	if err != nil {
		return err
	}
	s.remote.Sender = send.New(conns, &s.remote.meter, s.policy.Traits().Compress)
	s.remote.pace = bandwidth.Peers{Dir: s.cfg.ShareDir, Name: s.cfg.Move}.NewPacer(s.cfg.Addresses, s.cfg.LANs, conns)
	return s.readAnswer(conns[0])
}

// readAnswer reads the destination's answer to HELLO and starts a goroutine that reads its later frames.
func (s *source) readAnswer(c link.Conn) error {
	reader := link.NewReader(bufio.NewReader(c))
	if err := c.SetReadDeadline(time.Now().Add(dialTimeout)); err != nil {
		return err
	}
	answer, err := readHello(reader, s.cfg.Move, s.cfg.Guest)
	if err != nil {
		return err
	}
	if err := c.SetReadDeadline(time.Time{}); err != nil {
		return err
	}
	s.remote.resumeLatencyMs, s.remote.seeded = answer.ResumeLatencyMs, answer.Seeded
	s.reserveResumeLatency()
	if err := s.checkBudget(); err != nil && !s.cfg.Standby { // a standby's move brings its own budget
		return err
	}
	s.remote.slots, s.remote.kinds, s.remote.pings = answer.Slots, answer.kinds(), answer.Pings
	s.remote.allocating.Store(answer.Allocating)
	if s.remote.pings {
		s.remote.MeasureLag()
	}
	go s.remote.listen(reader)
	return nil
}

// introduction returns the HELLO message that the source sends first on the connection with the given number. total is
// the number of connections for memory.
func (s *source) introduction(key []byte, number, total int) hello {
	h := hello{Move: s.cfg.Move, Guest: s.cfg.Guest, Connection: number, Total: total, Disks: s.cfg.LocalDisks}
	if number == 0 {
		h.Standby = s.cfg.Standby
		h.Key, h.Slots, h.Kinds = key, slots(s.policy, s.cfg.DeltaCacheMiB, s.cfg.RAMBytes, total), int(link.LastKind)
	}
	return h
}

// slots returns how many sent pages each connection caches, so that a changed page can be sent as a difference (delta)
// from its cached content. ram is the guest's RAM in bytes. A policy without compression gets no cache, because the
// plain precopy policy must stay an unoptimised baseline for comparisons.
func slots(p policy.Policy, deltaCacheMiB int, ram uint64, connections int) int {
	if !p.Traits().Compress {
		return 0
	}
	return slotsFor(deltaCacheMiB, ram, connections)
}
