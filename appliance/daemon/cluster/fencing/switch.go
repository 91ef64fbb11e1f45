package fencing

import (
	"context"
	"fmt"
	"os"

	"bumpless/watchdog/fence"
)

// Switch switches a host on or off for a drill, and waits until the fence device confirms the state. If the daemon
// restarts while the host is off, the next daemon switches the host on.
func (fs *Fences) Switch(ctx context.Context, host string, on bool) error {
	d, ok := fs.devices()[host]
	// only switching off needs a verified fence device, because switching the wrong machine on is harmless
	if !ok || !on && !d.verified() {
		return fmt.Errorf("host %s has no fence device that can be used", host)
	}
	ctx, cancel := context.WithTimeout(ctx, fenceTimeout)
	defer cancel()
	if on {
		if err := fence.TurnOn(ctx, d.device); err != nil {
			return fmt.Errorf("switch host %s on: %w", host, err)
		}
		fs.forgetFenced(host)
		return nil
	}
	if err := os.WriteFile(fs.fencedFile(host), nil, 0o600); err != nil {
		return fmt.Errorf("host %s was not switched off: cannot write the marker file for switching it on again: %w",
			host, err)
	}
	if _, err := fence.TurnOff(ctx, d.device, func() error { return fs.stillMatches(ctx, d) }); err != nil {
		return fmt.Errorf("switch host %s off: %w", host, err)
	}
	return nil
}
