package pair

import (
	"errors"
	"fmt"
	"os/exec"
	"time"

	"bumpless/migrate/gatewayapi"
	"bumpless/migrate/supervise"
)

// Gateway is a running migration process (`bumpless gateway ROLE`), which the caller controls as the daemon would.
type Gateway struct {
	*supervise.Gateway

	role      string
	addresses chan []string // receives the addresses on which a destination listens
}

// StartGateway starts a migration process in the host's network, with its log in dir. It passes each event of the
// process to the callback saw, which must not block.
func (p *Pair) StartGateway(host, role, dir string, config any, saw func(gatewayapi.Event)) (*Gateway, error) {
	g, err := p.spawn(host, role, dir)
	if err != nil {
		return nil, err
	}
	return g, g.Begin(config, saw)
}

// ExpectMove prestarts the source gateway for the instance on the host, as the daemon does at the start of a move.
// The gateway then waits for Begin. Its log is in dir.
func (p *Pair) ExpectMove(host, dir string) (*Gateway, error) {
	pid, err := p.PID(host, p.Epoch)
	if err != nil {
		return nil, err
	}
	g, err := p.spawn(host, "source", dir)
	if err != nil {
		return nil, err
	}
	return g, g.Prestart(gatewayapi.Prestart{PID: pid})
}

func (p *Pair) spawn(host, role, dir string) (*Gateway, error) {
	g, err := supervise.Start(p.Binary, role, dir, func(c *exec.Cmd) error {
		return p.Bed.Host(host).InNetwork(c.Start)
	})
	if err != nil {
		return nil, err
	}
	return &Gateway{Gateway: g, role: role, addresses: make(chan []string, 1)}, nil
}

// Begin sends the gateway its configuration, and kills the gateway if that fails.
func (g *Gateway) Begin(config any, saw func(gatewayapi.Event)) error {
	return g.Gateway.Begin(config, func(e gatewayapi.Event) {
		if len(e.Addresses) > 0 {
			select {
			case g.addresses <- e.Addresses:
			default:
			}
		}
		saw(e)
	})
}

// Addresses waits until a destination gateway listens, and returns its addresses.
func (g *Gateway) Addresses() ([]string, error) {
	select {
	case list := <-g.addresses:
		return list, nil
	case <-g.Done:
		return nil, fmt.Errorf("the %s gateway ended early: %+v", g.role, g.Result)
	case <-time.After(StartWait):
		return nil, errors.New("the destination's gateway does not listen")
	}
}
