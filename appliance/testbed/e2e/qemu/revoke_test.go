package qemu

import (
	"context"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/api/rpc"
	"bumpless/appliance/identity/pki"
)

// The guest's memory has reached host-b, and only the switchover is left, when host-b's certificate is revoked.
func TestE2ERevocationEndsAMoveToTheRevokedHost(t *testing.T) {
	c := newTestCluster(t, lightLoad)
	serial, err := pki.SerialOf(filepath.Join(c.PKIDir(), hostB+".crt"))
	must(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	revoked, err := c.BeforeStop(ctx, func() error {
		_, err := api.Revoke.Call(ctx, c.Client(hostA), api.RevokeRequest{Serial: serial, Force: true})
		time.Sleep(2 * time.Second) // the move must end while its hook still waits
		return err
	})
	must(t, err)
	last := c.followMove(hostA, func(ctx context.Context, k *rpc.Client) (api.Accepted, error) {
		return api.Move.Call(ctx, k, api.MoveRequest{Guest: guest1, To: hostB})
	})
	must(t, <-revoked)
	if last.Outcome == "moved" || !strings.Contains(last.Reason, "host-b is revoked") {
		t.Errorf("the move ended as %s (%s); want it ended by the revocation", last.Outcome, last.Reason)
	}
	c.verified(hostA)
}
