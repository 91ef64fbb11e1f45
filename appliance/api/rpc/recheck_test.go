package rpc

import (
	"context"
	"errors"
	"io"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/identity/pki"
)

// echoes reports whether the stream returns a byte that is written to it.
func echoes(stream io.ReadWriteCloser) bool {
	defer time.AfterFunc(time.Minute, func() { stream.Close() }).Stop()
	_, written := stream.Write([]byte{1})
	_, read := io.ReadFull(stream, make([]byte, 1))
	return errors.Join(written, read) == nil
}

func TestARevocationEndsOnlyTheStreamsOfItsCertificate(t *testing.T) {
	s := newSite(t)
	open := func(c *Client) io.ReadWriteCloser {
		stream, err := api.PeerOpenReplica.Open(t.Context(), c, api.ReplicaRequest{Guest: "g"})
		if err != nil || !echoes(stream) {
			t.Fatalf("Open() = %v; want a stream that echoes", err)
		}
		t.Cleanup(func() { stream.Close() })
		return stream
	}
	client := s.client("host-a")
	revoked, kept := open(s.client("host-b")), open(client)
	serial, err := pki.SerialOf(filepath.Join(s.pki, "host-b.crt"))
	if err != nil {
		t.Fatal(err)
	}
	runtime.GC() // the connections are held weakly
	s.revoked.Store(&serial)
	if s.server.Recheck(); echoes(revoked) || !echoes(kept) {
		t.Error("after Recheck, want only the stream of the revoked certificate closed")
	}
	if client.Disconnect(); echoes(kept) {
		t.Error("after Disconnect, the client's stream is open")
	}
	open(client)
}

func TestARevocationCancelsTheOperationsOfItsCertificate(t *testing.T) {
	s, cancelled := newSite(t), make(chan struct{})
	api.Handle(s.server.mux, api.Restore,
		func(ctx context.Context, _ api.Caller, _ api.BackupRequest, _ func(api.Progress)) error {
			defer close(cancelled)
			<-ctx.Done()
			return ctx.Err()
		})
	_, refused := api.Restore.Begin(t.Context(), s.client("engineer"), api.BackupRequest{})
	serial, err := pki.SerialOf(filepath.Join(s.pki, "engineer.crt"))
	if err := errors.Join(refused, err); err != nil {
		t.Fatal(err)
	}
	s.revoked.Store(&serial)
	select {
	case <-cancelled:
	case <-time.After(time.Minute):
		t.Error("the restore continues after the revocation")
	}
}
