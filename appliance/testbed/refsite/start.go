package refsite

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"bumpless/appliance/api"
)

// Operator is how a program runs the engineer's steps, and shows their progress.
type Operator struct {
	// Do runs a bumpless command on the laptop, through HostA.
	Do func(args ...string) error
	// Await calls check at the given interval until it returns nil, or for too long.
	Await func(what string, interval time.Duration, check func() error) error
}

// Start delivers the vendors' files, installs the hosts, and waits until they form a healthy cluster. Call AddGuests
// next.
func (s *Site) Start(ctx context.Context, o Operator) error {
	if err := errors.Join(s.Deliver(ctx), s.Install(ctx)); err != nil {
		return err
	}
	for _, host := range Hosts {
		if err := s.AwaitDaemon(ctx, o, host); err != nil {
			return err
		}
	}
	return s.AwaitHealthy(ctx, o, "the hosts to form a cluster")
}

// AwaitDaemon waits until the host's daemon answers the laptop.
func (s *Site) AwaitDaemon(ctx context.Context, o Operator, host string) error {
	return o.Await("the daemon of "+host, 200*time.Millisecond, func() error {
		_, err := s.Output(ctx, host, "guest", "list")
		return err
	})
}

// AwaitHealthy waits until Healthy accepts the status of HostA.
func (s *Site) AwaitHealthy(ctx context.Context, o Operator, what string) error {
	return o.Await(what, 400*time.Millisecond, func() error {
		status, err := s.Status(ctx, HostA)
		if err != nil {
			return err
		}
		return Healthy(status)
	})
}

// Status returns the output of `bumpless status --json` through the host via.
func (s *Site) Status(ctx context.Context, via string) (api.Status, error) {
	var answer struct{ Status api.Status }
	err := s.query(ctx, via, "status", &answer)
	return answer.Status, err
}

// WebLink returns a link that logs the engineer in at a host's web page.
func (s *Site) WebLink(ctx context.Context, host string) (api.WebLink, error) {
	var answer struct{ Web api.WebLink }
	err := s.query(ctx, host, "site web", &answer)
	return answer.Web, err
}

// query decodes the JSON output of a command into answer.
func (s *Site) query(ctx context.Context, via, command string, answer any) error {
	ctx, cancel := context.WithTimeout(ctx, s.Clock.Real(time.Minute))
	defer cancel()
	out, err := s.Output(ctx, via, append(strings.Fields(command), "--json")...)
	if err != nil {
		return err
	}
	return json.Unmarshal(out, answer)
}

// Healthy returns an error unless the site is fully redundant, every bay is protected and only latched alarms stand.
func Healthy(status api.Status) error {
	if !status.Redundancy.Redundant {
		return fmt.Errorf("the redundancy is %+v", status.Redundancy)
	}
	for _, g := range status.Groups {
		if g.State != api.GroupProtected {
			return fmt.Errorf("%s is %s: %s", g.Name, g.State, g.Reason)
		}
	}
	for _, a := range status.Alarms {
		if !a.Latched {
			return fmt.Errorf("the alarm %s stands: %s", a.ID, a.Text)
		}
	}
	return nil
}
