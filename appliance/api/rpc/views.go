package rpc

import (
	"context"
	"net/http"

	"bumpless/appliance/api"
)

// Views adds the verbs of a ViewBackend. To be called before Serve.
func (s *Server) Views(b api.ViewBackend) {
	mux := s.http.Handler.(*http.ServeMux)
	follow(s, mux, "latency", b.Latency, func(text string) api.LatencyLine { return api.LatencyLine{Phase: "error", Reason: text, Final: true} })
	stream(s, mux, "screen", b.Screen)
}

// Latency of a host's CPUs.
func (c *Client) Latency(ctx context.Context, _ api.Caller, r api.LatencyRequest, tell func(api.LatencyLine)) error {
	return eachLine(ctx, c, "latency", r, tell, func(l api.LatencyLine) (bool, string) { return l.Final, failure(l.Phase, l.Reason) })
}

// Screen of a guest. lans is how many of the host's addresses may be used.
func (c *Client) Screen(ctx context.Context, r api.GuestNameRequest, lans int) (ByteStream, error) {
	return c.openStream(ctx, "screen", r, lans)
}
