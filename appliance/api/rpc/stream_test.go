package rpc

import (
	"context"
	"errors"
	"io"
	"testing"

	"bumpless/appliance/api"
)

// echo accepts a stream that returns what is written to it.
func echo(guest string) (func(io.ReadWriteCloser), error) {
	if guest == "" {
		return nil, &api.Refusal{Code: "stale", Text: "the guest is not there"}
	}
	return func(s io.ReadWriteCloser) { _, _ = io.Copy(s, s) }, nil
}

func TestAStreamCarriesBytesBothWaysAndIsRefusedAsAnyRequest(t *testing.T) {
	s := newSite(t)
	stream, err := OpenOverLAN(context.Background(), s.client("host-b"), api.PeerOpenReplica, api.DiskRequest{Guest: "scada"}, 1)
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
	if _, err := OpenOverLAN(context.Background(), s.client("host-b"), api.PeerOpenReplica, api.DiskRequest{}, 1); !errors.As(err, &refused) || refused.Code != "stale" {
		t.Errorf("Disk() of no guest = %v; want the host's refusal", err)
	}
	if _, err := OpenOverLAN(context.Background(), s.client("engineer"), api.PeerOpenReplica, api.DiskRequest{Guest: "scada"}, 1); !errors.As(err, &refused) || refused.Code != "permission-denied" {
		t.Errorf("Disk() by a person = %v; want it refused", err)
	}
	if screen, err := api.OpenScreen.Open(context.Background(), s.client("engineer"), api.GuestNameRequest{Guest: "scada"}); err != nil {
		t.Errorf("Screen() by a person = %v; want it shown", err)
	} else {
		screen.Close()
	}
	if _, err := OpenOverLAN(context.Background(), s.client("host-b"), api.PeerOpenReplica, api.DiskRequest{Guest: "scada"}, 0); err == nil {
		t.Error("a disk goes over an address that is in no LAN")
	}
}
