package main

import (
	"context"
	"fmt"
	"time"

	"bumpless/migrate/relay"
)

// awaitRelay waits until the relay has established all of its connections.
func awaitRelay(ctx context.Context, socket string) error {
	var status relay.Status
	var err error
	for end := time.Now().Add(20 * time.Second); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		if status, err = relay.Ask(ctx, socket); err == nil && status.Connections == status.WantConnections {
			return nil
		}
	}
	return fmt.Errorf("the relay is not connected: %+v, %w", status, err)
}
