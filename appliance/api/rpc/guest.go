package rpc

import (
	"context"
	"net/http"

	"bumpless/appliance/api"
)

// Guest changes which guests the site has.
func (c *Client) Guest(ctx context.Context, _ api.Caller, r api.GuestRequest) (api.Accepted, error) {
	return call[api.Accepted](ctx, c, "guest", r)
}

// Definition of a guest.
func (c *Client) Definition(ctx context.Context, r api.GuestNameRequest) (api.GuestDefinition, error) {
	return call[api.GuestDefinition](ctx, c, "definition", r)
}

// PowerGuest starts, stops or restarts a guest.
func (c *Client) PowerGuest(ctx context.Context, _ api.Caller, r api.PowerRequest) (api.Accepted, error) {
	return call[api.Accepted](ctx, c, "power", r)
}

// Console follows a guest's serial line.
func (c *Client) Console(ctx context.Context, _ api.Caller, r api.ConsoleRequest, tell func(api.ConsoleLine)) error {
	return eachLine(ctx, c, "console", r, tell, func(l api.ConsoleLine) (bool, string) { return l.Final, failure(l.Phase, l.Reason) })
}

// Type at a guest's serial line.
func (c *Client) Type(ctx context.Context, _ api.Caller, r api.TypeRequest) (api.Nothing, error) {
	return call[api.Nothing](ctx, c, "type", r)
}

// CheckGuest asks the called host whether it could run a guest.
func (c *Client) CheckGuest(ctx context.Context, r api.CheckGuestRequest) (api.GuestCheck, error) {
	return call[api.GuestCheck](ctx, c, "host/check-guest", r)
}

// serveGuests answers what GuestBackend has.
func serveGuests(s *Server, mux *http.ServeMux, people api.GuestBackend, peers api.HostBackend) {
	serve(s, mux, "guest", people.Guest)
	serve(s, mux, "definition", func(ctx context.Context, _ api.Caller, r api.GuestNameRequest) (api.GuestDefinition, error) {
		return people.Definition(ctx, r)
	})
	serve(s, mux, "power", people.PowerGuest)
	serve(s, mux, "type", people.Type)
	follow(s, mux, "console", people.Console, func(text string) api.ConsoleLine { return api.ConsoleLine{Phase: "error", Reason: text, Final: true} })
	serve(s, mux, "host/check-guest", func(ctx context.Context, _ api.Caller, r api.CheckGuestRequest) (api.GuestCheck, error) {
		return peers.CheckGuest(ctx, r)
	})
}
