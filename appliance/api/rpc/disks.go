package rpc

import (
	"context"
	"io"
	"net/http"

	"bumpless/appliance/api"
)

// Disks adds the verbs of a DiskBackend. To be called before Serve.
func (s *Server) Disks(b api.DiskBackend) {
	mux := s.http.Handler.(*http.ServeMux)
	stream(s, mux, "host/disk", func(ctx context.Context, c api.Caller, r api.DiskRequest) (func(io.ReadWriteCloser), error) {
		return b.Disk(ctx, c.Name, r)
	})
	serve(s, mux, "host/disks-whole", func(ctx context.Context, c api.Caller, r api.GuestNameRequest) (api.Nothing, error) {
		return b.DisksWhole(ctx, c.Name, r)
	})
}

// Disk opens the called host's copy of a guest's disk. lans is how many of the host's addresses
// are in a LAN.
func (c *Client) Disk(ctx context.Context, r api.DiskRequest, lans int) (ByteStream, error) {
	return c.openStream(ctx, "host/disk", r, lans)
}

// DisksWhole tells the called host that its copies are.
func (c *Client) DisksWhole(ctx context.Context, r api.GuestNameRequest) error {
	_, err := call[api.Nothing](ctx, c, "host/disks-whole", r)
	return err
}
