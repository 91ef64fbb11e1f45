package fencing

import (
	"context"
	"fmt"
	"os"

	"bumpless/watchdog/fence"
)

// Switch a host's power for a drill, and return when its device reads so. A host that this
// daemon has switched off is switched on by its next life, too.
func (fs *Fences) Switch(ctx context.Context, host string, on bool) error {
	d, ok := fs.devices()[host]
	if !ok || !on && !d.proves() { // to switch a wrong machine on harms nobody
		return fmt.Errorf("host %s has no fence device that can be used", host)
	}
	ctx, cancel := context.WithTimeout(ctx, fenceWait)
	defer cancel()
	if on {
		if err := fence.TurnOn(ctx, d.device); err != nil {
			return fmt.Errorf("switch host %s on: %w", host, err)
		}
		fs.forgetFenced(host)
		return nil
	}
	if err := os.WriteFile(fs.fencedMark(host), nil, 0o600); err != nil {
		return fmt.Errorf("host %s keeps its power: nobody would remember to switch it on again: %w", host, err)
	}
	if _, err := fence.TurnOff(ctx, d.device, func() error { return nil }); err != nil {
		return fmt.Errorf("switch host %s off: %w", host, err)
	}
	return nil
}
