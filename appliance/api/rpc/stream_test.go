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

func TestStreamEchoAndAuthorisation(t *testing.T) {
	s := newSite(t)
	stream, err := OpenOverLAN(context.Background(), s.client("host-b"), api.PeerOpenReplica,
		api.ReplicaRequest{Guest: "scada"}, 1)
	if err != nil {
		t.Fatal(err)
	}
	defer stream.Close()
	if err := stream.Socket.Pace(1e9); err != nil {
		t.Errorf("Socket.Pace() = %v; want nil", err)
	}
	for _, sent := range []string{"one", "two"} {
		received := make([]byte, len(sent))
		_, err := io.WriteString(stream, sent)
		if err == nil {
			_, err = io.ReadFull(stream, received)
		}
		if err != nil || string(received) != sent {
			t.Fatalf("%q came back as %q, %v", sent, received, err)
		}
	}
	var refused *api.Refusal
	_, err = OpenOverLAN(context.Background(), s.client("host-b"), api.PeerOpenReplica, api.ReplicaRequest{}, 1)
	if !errors.As(err, &refused) || refused.Code != "stale" {
		t.Errorf("OpenOverLAN() without a guest = %v; want the host's refusal", err)
	}
	_, err = OpenOverLAN(context.Background(), s.client("engineer"), api.PeerOpenReplica,
		api.ReplicaRequest{Guest: "scada"}, 1)
	if !errors.As(err, &refused) || refused.Code != "permission-denied" {
		t.Errorf("OpenOverLAN() by a user = %v; want it refused", err)
	}
	if screen, err := api.OpenScreen.Open(context.Background(), s.client("engineer"),
		api.GuestNameRequest{Guest: "scada"}); err != nil {
		t.Errorf("OpenScreen by a user = %v; want nil", err)
	} else {
		screen.Close()
	}
	_, err = OpenOverLAN(context.Background(), s.client("host-b"), api.PeerOpenReplica, api.ReplicaRequest{Guest: "scada"},
		0)
	if err == nil {
		t.Error("OpenOverLAN() with no LAN address succeeded; want an error")
	}
}
