package rpc

import (
	"context"
	"errors"
	"io"
	"testing"

	"bumpless/appliance/api"
)

// echo keeps disks and images that say again what is written to them.
type echo struct{}

func (echo) stream(refused bool) (func(io.ReadWriteCloser), error) {
	if refused {
		return nil, &api.Refusal{Code: "stale", Text: "the guest is not there"}
	}
	return func(s io.ReadWriteCloser) { _, _ = io.Copy(s, s) }, nil
}

func (e echo) Disk(_ context.Context, _ string, r api.DiskRequest) (func(io.ReadWriteCloser), error) {
	return e.stream(r.Guest == "")
}
func (echo) DisksWhole(context.Context, string, api.GuestNameRequest) (api.Nothing, error) {
	return api.Nothing{}, nil
}
func (echo) Snapshots(context.Context, api.GuestNameRequest) ([]api.Snapshot, error) { return nil, nil }
func (echo) Snapshot(context.Context, api.Caller, api.SnapshotRequest) (api.SnapshotDone, error) {
	return api.SnapshotDone{}, nil
}
func (e echo) SnapshotsHere(ctx context.Context, r api.GuestNameRequest) ([]api.Snapshot, error) {
	return e.Snapshots(ctx, r)
}
func (e echo) SnapshotHere(ctx context.Context, r api.SnapshotRequest) (api.SnapshotDone, error) {
	return e.Snapshot(ctx, api.Caller{}, r)
}

func (echo) Images(context.Context, api.ImagesRequest) ([]api.Image, error) {
	return []api.Image{}, nil
}
func (echo) ChangeImage(_ context.Context, _ api.Caller, _ api.ImageRequest, tell func(api.ImageLine)) error {
	tell(api.ImageLine{Phase: "done", Final: true})
	return nil
}
func (e echo) TakeImage(context.Context, api.Caller, api.Image) (func(io.ReadWriteCloser), error) {
	return e.stream(false)
}
func (e echo) Screen(_ context.Context, _ api.Caller, r api.GuestNameRequest) (func(io.ReadWriteCloser), error) {
	return e.stream(r.Guest == "")
}
func (echo) Latency(_ context.Context, _ api.Caller, _ api.LatencyRequest, tell func(api.LatencyLine)) error {
	tell(api.LatencyLine{Phase: "done", Final: true})
	return nil
}

func TestAStreamCarriesBytesBothWaysAndIsRefusedAsAnyRequest(t *testing.T) {
	s := newSite(t)
	stream, err := s.client("host-b").Disk(context.Background(), api.DiskRequest{Guest: "scada"}, 1)
	if err != nil {
		t.Fatal(err)
	}
	defer stream.Close()
	if err := stream.Socket.Pace(1e9); err != nil {
		t.Errorf("its socket takes no pace: %v", err)
	}
	for _, said := range []string{"one", "two"} {
		heard := make([]byte, len(said))
		_, err := io.WriteString(stream, said)
		if err == nil {
			_, err = io.ReadFull(stream, heard)
		}
		if err != nil || string(heard) != said {
			t.Fatalf("%q came back as %q, %v", said, heard, err)
		}
	}
	var refused *api.Refusal
	if _, err := s.client("host-b").Disk(context.Background(), api.DiskRequest{}, 1); !errors.As(err, &refused) || refused.Code != "stale" {
		t.Errorf("Disk() of no guest = %v; want the host's refusal", err)
	}
	if _, err := s.client("engineer").Disk(context.Background(), api.DiskRequest{Guest: "scada"}, 1); !errors.As(err, &refused) || refused.Code != "permission-denied" {
		t.Errorf("Disk() by a person = %v; want it refused", err)
	}
	if screen, err := s.client("engineer").Screen(context.Background(), api.GuestNameRequest{Guest: "scada"}, 1); err != nil {
		t.Errorf("Screen() by a person = %v; want it shown", err)
	} else {
		screen.Close()
	}
	if _, err := s.client("host-b").Disk(context.Background(), api.DiskRequest{Guest: "scada"}, 0); err == nil {
		t.Error("a disk goes over an address that is in no LAN")
	}
}
