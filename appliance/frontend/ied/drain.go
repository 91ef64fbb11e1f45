package ied

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/frontend"
	"bumpless/iec61850/mms/server"
)

const (
	// acceptedTimeout is how long an accepted command may take to show in this host's view.
	acceptedTimeout = 10 * time.Second
	// drainTimeout is how long a command waits for a drain that neither ends nor stalls.
	drainTimeout = time.Hour
)

// clientName returns the name under which a client may be listed in drain_clients, or "". A certificate cannot claim an
// IP address.
func clientName(c server.Client) string {
	if c.TLS == nil {
		address, err := netip.ParseAddrPort(c.Addr.String())
		if err != nil {
			return ""
		}
		return address.Addr().Unmap().String()
	}
	name := c.TLS.PeerCertificates[0].Subject.CommonName
	if _, err := netip.ParseAddr(name); err == nil {
		return ""
	}
	return name
}

// target returns the host whose drain object a command names.
func (s *service) target(v *api.View, c server.Command) (api.HostStatus, bool) {
	i := slices.IndexFunc(v.Hosts, func(h api.HostStatus) bool {
		return c.Object == s.device.Name+LogicalDevice+"/"+hostNode(h.Number, h.Name).Name()+"."+drainObject
	})
	if i < 0 {
		return api.HostStatus{}, false
	}
	return v.Hosts[i], true
}

// request sends a command to the daemon in the client's name. The daemon decides whether the client may send it.
func (s *service) request(ctx context.Context, c server.Command, dryRun bool) (api.Accepted, error) {
	now := s.views.Current()
	if !now.Fresh {
		return api.Accepted{}, server.BlockedByHealth
	}
	host, ok := s.target(now.View, c)
	if !ok {
		return api.Accepted{}, server.NotSupported
	}
	if host.InMaintenance() == c.Value.Bool {
		return api.Accepted{}, server.PositionReached
	}
	endpoint := api.Resume
	if c.Value.Bool {
		endpoint = api.Drain
	}
	accepted, err := endpoint.Call(ctx, s.env.Conn(clientName(c.Client), c.Client.Addr.String()), api.HostRequest{
		Host: host.Name, DryRun: dryRun,
		Reason: fmt.Sprintf("IEC 61850 command %d, originator %d %+.32q", c.Number, c.Category, c.Origin),
	})
	if err != nil {
		return accepted, fmt.Errorf("%w: %w", causeOf(err), err)
	}
	return accepted, nil
}

func causeOf(err error) server.Cause {
	refusal, ok := errors.AsType[*api.Refusal](err)
	switch {
	case !ok || refusal.Code == "no-leader":
		return server.BlockedByHealth
	case refusal.Code == "permission-denied":
		return server.NoAccessAuthority
	}
	return server.BlockedByInterlocking
}

// Check implements server.Controller. It ignores the command's Check field, because no client may bypass the gate.
func (s *service) Check(ctx context.Context, c server.Command) error {
	if !slices.Contains(s.env.Settings.DrainClients, clientName(c.Client)) {
		s.refuse(c.Client.Addr, fmt.Errorf("the client %.64q is not in drain_clients", clientName(c.Client)))
		return server.NoAccessAuthority
	}
	if c.Test {
		return server.BlockedByMode
	}
	plan, err := s.request(ctx, c, true)
	if err == nil && plan.Remaining > 0 {
		return fmt.Errorf("%w: %s", server.BlockedByProcess, plan.Text)
	}
	return err
}

// Operate implements server.Controller. A drain succeeds only when the server can be switched off.
func (s *service) Operate(ctx context.Context, c server.Command) error {
	if _, err := s.request(ctx, c, false); err != nil {
		return err
	}
	err := s.await(ctx, acceptedTimeout, c, func(h api.HostStatus, _ *api.View) (bool, error) {
		return h.InMaintenance() == c.Value.Bool, nil
	})
	if err != nil || !c.Value.Bool {
		return err
	}
	return s.await(ctx, drainTimeout, c, func(h api.HostStatus, v *api.View) (bool, error) {
		switch {
		case canSwitchOff(v, h):
			return true, nil
		case !h.InMaintenance():
			return false, errors.New("the drain was cancelled")
		case isActive(v, api.AlarmDrainStalled, api.Subject{Host: h.Name}):
			return false, errors.New("the drain has stalled")
		}
		return false, nil
	})
}

// await calls done with the command's host in each view, until it returns true or an error.
func (s *service) await(
	ctx context.Context, limit time.Duration, c server.Command, done func(api.HostStatus, *api.View) (bool, error),
) (err error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	var now frontend.Snapshot
	for finished := false; !finished && err == nil; {
		if now, err = s.next(ctx, now); err != nil {
			return fmt.Errorf("%w: %w", server.TimeLimitOver, err)
		}
		host, ok := s.target(now.View, c)
		if !now.Fresh || !ok {
			return server.BlockedByHealth
		}
		finished, err = done(host, now.View)
	}
	return err
}
