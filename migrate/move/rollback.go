package move

import (
	"fmt"
	"time"

	"bumpless/migrate/migratorapi"
)

// rollback aborts the switchover and resumes the guest at the source.
func (s *source) rollback(t0 time.Time, cause error) {
	s.phase(migratorapi.Rollback)
	parts := s.result.Parts
	s.result.Loading = parts.DrainedMs > 0 && parts.ReadyMs == 0 &&
		time.Since(t0) >= s.stopLimit() && s.remote.Unsent() == 0
	go s.remote.Abort()
	if err := s.guest.Resume(); err != nil {
		// This process cannot resume the guest. The guest is paused but intact, and the daemon learns of that from the
		// move's result.
		s.result.StopMs = migratorapi.Ms(time.Since(t0))
		// Format cause with %v, not %w. If the error wrapped a broken link, the daemon would retry the move.
		s.finish(migratorapi.Failed, fmt.Errorf("%v; and the guest could not be continued: %w", cause, err))
		return
	}
	s.result.StopMs = migratorapi.Ms(time.Since(t0))
	s.phase(migratorapi.Resumed)
	s.finish(migratorapi.RolledBack, cause)
}
