package pair

import (
	"errors"
	"fmt"
	"os/exec"
	"time"

	"bumpless/migrate/migratorapi"
	"bumpless/migrate/supervise"
)

// Migrator is a running process of `bumpless migrator ROLE`, which the caller controls as the daemon would.
type Migrator struct {
	*supervise.Migrator

	role      string
	addresses chan []string // receives the addresses on which a destination listens
}

// StartMigrator starts a migrator in the host's network, with its log in dir. It passes each event of the
// process to the callback saw, which must not block.
func (p *Pair) StartMigrator(host, role, dir string, config any, saw func(migratorapi.Event)) (*Migrator, error) {
	g, err := p.spawn(host, role, dir)
	if err != nil {
		return nil, err
	}
	return g, g.Begin(config, saw)
}

// ExpectMove prestarts the source migrator for the instance on the host, as the daemon does at the start of a move.
// The migrator then waits for Begin. Its log is in dir.
func (p *Pair) ExpectMove(host, dir string) (*Migrator, error) {
	pid, err := p.PID(host, p.Epoch)
	if err != nil {
		return nil, err
	}
	g, err := p.spawn(host, "source", dir)
	if err != nil {
		return nil, err
	}
	return g, g.Prestart(migratorapi.Prestart{PID: pid})
}

func (p *Pair) spawn(host, role, dir string) (*Migrator, error) {
	g, err := supervise.Start(p.Binary, role, dir, func(c *exec.Cmd) error {
		return p.Bed.Host(host).InNetwork(c.Start)
	})
	if err != nil {
		return nil, err
	}
	return &Migrator{Migrator: g, role: role, addresses: make(chan []string, 1)}, nil
}

// Begin sends the migrator its configuration, and kills the migrator if that fails.
func (g *Migrator) Begin(config any, saw func(migratorapi.Event)) error {
	return g.Migrator.Begin(config, func(e migratorapi.Event) {
		if len(e.Addresses) > 0 {
			select {
			case g.addresses <- e.Addresses:
			default:
			}
		}
		saw(e)
	})
}

// Addresses waits until a destination migrator listens, and returns its addresses.
func (g *Migrator) Addresses() ([]string, error) {
	select {
	case list := <-g.addresses:
		return list, nil
	case <-g.Done:
		return nil, fmt.Errorf("the %s migrator ended early: %+v", g.role, g.Result)
	case <-time.After(StartWait):
		return nil, errors.New("the destination's migrator does not listen")
	}
}
