package rpc

import (
	"context"
	"net/http"

	"bumpless/appliance/api"
)

// Snapshots adds the verbs of a SnapshotBackend. To be called before Serve.
func (s *Server) Snapshots(b api.SnapshotBackend) {
	mux := s.http.Handler.(*http.ServeMux)
	serve(s, mux, "snapshots", func(ctx context.Context, _ api.Caller, r api.GuestNameRequest) ([]api.Snapshot, error) {
		return b.Snapshots(ctx, r)
	})
	serve(s, mux, "snapshot", b.Snapshot)
	serve(s, mux, "host/snapshots", func(ctx context.Context, _ api.Caller, r api.GuestNameRequest) ([]api.Snapshot, error) {
		return b.SnapshotsHere(ctx, r)
	})
	serve(s, mux, "host/snapshot", func(ctx context.Context, _ api.Caller, r api.SnapshotRequest) (api.SnapshotDone, error) {
		return b.SnapshotHere(ctx, r)
	})
}

// Snapshots of a guest's disks.
func (c *Client) Snapshots(ctx context.Context, r api.GuestNameRequest) ([]api.Snapshot, error) {
	return call[[]api.Snapshot](ctx, c, "snapshots", r)
}

// Snapshot takes, restores or removes one.
func (c *Client) Snapshot(ctx context.Context, _ api.Caller, r api.SnapshotRequest) (api.SnapshotDone, error) {
	return call[api.SnapshotDone](ctx, c, "snapshot", r)
}

// SnapshotsHere are those that the called host finds.
func (c *Client) SnapshotsHere(ctx context.Context, r api.GuestNameRequest) ([]api.Snapshot, error) {
	return call[[]api.Snapshot](ctx, c, "host/snapshots", r)
}

// SnapshotHere has the called host do it.
func (c *Client) SnapshotHere(ctx context.Context, r api.SnapshotRequest) (api.SnapshotDone, error) {
	return call[api.SnapshotDone](ctx, c, "host/snapshot", r)
}
