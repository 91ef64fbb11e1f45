package rpc

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"os"

	"bumpless/appliance/api"
)

// appliance refuses where no machine's process can be there.
func appliance(m api.Machine) error {
	if c, ok := m.(*Client); ok {
		if _, err := os.Stat(c.socket); errors.Is(err, os.ErrNotExist) {
			return &api.Refusal{Code: "not-appliance", Text: "this host was installed by hand: update its program in the same way"}
		}
	}
	return nil
}

// Machine adds an appliance's verbs. To be called before Serve.
func (s *Server) Machine(m api.Machine) {
	mux := s.http.Handler.(*http.ServeMux)
	serve(s, mux, "machine/versions", onAppliance(m, func(ctx context.Context, _ api.Nothing) (api.Versions, error) { return m.Versions(ctx) }))
	serve(s, mux, "machine/turn", onAppliance(m, func(ctx context.Context, r api.TurnRequest) (api.Nothing, error) { return m.Turn(ctx, r) }))
	serve(s, mux, "machine/bundle", onAppliance(m, func(ctx context.Context, r api.BundlePart) (api.Nothing, error) { return m.WriteBundle(ctx, r) }))
	serve(s, mux, "machine/install", onAppliance(m, func(ctx context.Context, r api.InstallRequest) (api.Nothing, error) { return m.Install(ctx, r) }))
	serve(s, mux, "machine/restart", onAppliance(m, func(ctx context.Context, _ api.Nothing) (api.Nothing, error) { return m.Restart(ctx) }))
}

func onAppliance[In, Out any](m api.Machine, do func(context.Context, In) (Out, error)) func(context.Context, api.Caller, In) (Out, error) {
	return func(ctx context.Context, _ api.Caller, in In) (out Out, err error) {
		if err := appliance(m); err != nil {
			return out, err
		}
		return do(ctx, in)
	}
}

// NewMachineServer answers for an appliance's own process alone.
func NewMachineServer(host string, m api.Machine, log *slog.Logger) *Server {
	s := newServer(host, log)
	s.Machine(m)
	return s
}

// Versions implements Machine, as do the methods below.
func (c *Client) Versions(ctx context.Context) (api.Versions, error) {
	return call[api.Versions](ctx, c, "machine/versions", api.Nothing{})
}

// Turn notes whose turn it is.
func (c *Client) Turn(ctx context.Context, r api.TurnRequest) (api.Nothing, error) {
	return call[api.Nothing](ctx, c, "machine/turn", r)
}

// WriteBundle sends a part.
func (c *Client) WriteBundle(ctx context.Context, r api.BundlePart) (api.Nothing, error) {
	return call[api.Nothing](ctx, c, "machine/bundle", r)
}

// Install begins to install.
func (c *Client) Install(ctx context.Context, r api.InstallRequest) (api.Nothing, error) {
	return call[api.Nothing](ctx, c, "machine/install", r)
}

// Restart the host.
func (c *Client) Restart(ctx context.Context) (api.Nothing, error) {
	return call[api.Nothing](ctx, c, "machine/restart", api.Nothing{})
}
