package move

import (
	"fmt"
	"time"

	"bumpless/migrate/gatewayapi"
)

// rollback runs the guest at the source again.
func (s *source) rollback(t0 time.Time, cause error) {
	s.phase(gatewayapi.Rollback)
	parts := s.result.Parts
	s.result.Loading = parts.DrainedMs > 0 && parts.ReadyMs == 0 && time.Since(t0) >= s.stopLimit() && s.remote.Unsent() == 0
	s.disks.Cut()
	go s.remote.Abort()
	if err := s.guest.Resume(); err != nil {
		// Nothing here can continue the guest. It is paused, not lost, and its
		// host's daemon is told.
		s.result.StopMs = gatewayapi.Ms(time.Since(t0))
		s.finish(gatewayapi.Failed, fmt.Errorf("%v; and the guest could not be continued: %w", cause, err)) // nothing to try again
		return
	}
	s.result.StopMs = gatewayapi.Ms(time.Since(t0))
	s.phase(gatewayapi.Resumed)
	s.finish(gatewayapi.RolledBack, cause)
}
