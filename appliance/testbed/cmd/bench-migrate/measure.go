package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"bumpless/appliance/testbed/pair"
	"bumpless/appliance/vm"
)

// measurement is the state of a run in progress.
type measurement struct {
	g         *rig
	row       Row
	from, to  string
	epoch     uint64 // identifies the guest's new instance on the destination
	committed bool   // the source has handed the right to run the guest to the destination

	preparing time.Time // when the preparation began
	began     time.Time
	bytes     int64
}

// begin starts the measurement. Call it just before the migration is requested.
func (m *measurement) begin() (err error) {
	m.row.PreparationS = time.Since(m.preparing).Seconds()
	if err := warm(); err != nil {
		return err
	}
	if m.bytes, err = m.g.linkBytes(); err != nil {
		return err
	}
	m.began = time.Now()
	return nil
}

// end finishes the measurement. Call it when the guest is running again on either host.
func (m *measurement) end() error {
	if m.began.IsZero() {
		return errors.New("the migration did not begin")
	}
	if m.row.TotalS == 0 {
		m.row.TotalS = time.Since(m.began).Seconds()
	}
	bytes, err := m.g.linkBytes()
	m.row.LinkBytes = bytes - m.bytes
	return err
}

// sleep waits for d or until ctx ends.
func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// measure runs one trial and leaves the guest running on one of the two hosts. After an error, the guest's state is
// unknown.
func (g *rig) measure(ctx context.Context, t trial) (Row, error) {
	m := &measurement{
		g:    g,
		from: g.At,
		to:   pair.Other(g.At),
		row: Row{
			Load:         t.load.name,
			LinkBitsPerS: t.cable.bitsPerS,
			RTTMs:        float64(t.cable.rttMs),
			Method:       t.method,
			Run:          t.run,
			BudgetMs:     t.budgetMs,
		},
		preparing: time.Now(),
	}
	err := m.run(ctx, t)
	if err != nil {
		m.row.Outcome, m.row.Reason = failed, err.Error()
	}
	return m.row, err
}

func (m *measurement) run(ctx context.Context, t trial) (err error) {
	if err := m.migrate(ctx, t); err != nil {
		return err
	}
	g := m.g
	if m.row.CorruptPages, err = g.Verify(); err != nil {
		return err
	}
	m.row.BlackoutMs = milliseconds(g.Blackout(m.from, m.began,
		m.began.Add(time.Duration(m.row.TotalS*float64(time.Second)))))
	return nil
}

func (m *measurement) migrate(ctx context.Context, t trial) error {
	if i := slices.IndexFunc(natives, func(n native) bool { return n.name == t.method }); i >= 0 {
		return m.attempt(ctx, func() error { return m.g.migrateNative(ctx, natives[i], t.budgetMs, m) })
	}
	source, dir, err := m.g.expectMove()
	if err != nil {
		return err
	}
	defer source.End()
	return m.attempt(ctx, func() error { return m.g.migrateOurs(ctx, t.method, t.budgetMs, source, dir, m) })
}

// attempt starts a destination instance, calls migrate, and leaves exactly one instance running.
func (m *measurement) attempt(ctx context.Context, migrate func() error) (err error) {
	g := m.g
	if m.epoch, err = g.Start(ctx, m.to, true); err != nil {
		return err
	}
	if err := migrate(); err != nil {
		return err
	}
	if err := m.end(); err != nil {
		return err
	}
	return g.settle(ctx, m)
}

// settle leaves exactly one instance running after a move, as the daemons would. If the guest does not run at the
// destination, settle kills the destination instance first and then resumes the source. Otherwise it kills the source
// instance, but only after the observation period: freeing its memory takes the kernel 0.1 s, which would not affect
// the destination if the hosts were separate machines.
func (g *rig) settle(ctx context.Context, m *measurement) error {
	ctx, cancel := context.WithTimeout(ctx, pair.KillWait)
	defer cancel()
	there, err := g.State(ctx, m.to, m.epoch)
	if err != nil {
		return err
	}
	if there == vm.Running {
		if err := sleep(ctx, pair.Afterglow); err != nil {
			return err
		}
		if err := g.Kill(ctx, m.from, g.Epoch); err != nil {
			return err
		}
		if !strings.HasPrefix(m.row.Method, nativePrefix) && !m.committed {
			return fmt.Errorf("the destination instance is running although the source did not commit (%s)",
				m.row.Outcome)
		}
		return g.Arrived(m.to, m.epoch)
	}
	if m.row.Outcome == moved {
		return fmt.Errorf("the move succeeded, but the destination instance is %s", there)
	}
	if err := g.Kill(ctx, m.to, m.epoch); err != nil {
		return err
	}
	here, err := g.State(ctx, m.from, g.Epoch)
	if err != nil || here == vm.Running {
		return err
	}
	return g.Runners[m.from].Continue(ctx, guestName, g.Epoch)
}
