package move

import (
	"runtime/debug"
	"sync/atomic"
	"time"

	"bumpless/migrate/migratorapi"
	"bumpless/migrate/policy"
	"bumpless/migrate/stream"
)

// rest is the part of the reader that only a standby uses.
type rest struct {
	guest StandbySource // nil if the move did not begin as a standby, or once the reader has woken
	fixed time.Duration // SourceConfig.FixedMs of the standby

	probed time.Time // when the link was last measured with padding

	woken chan struct{} // closed when the move is commanded; cfg and began are valid from then on
	cfg   migratorapi.SourceConfig
	began time.Time

	// passes and sentBytes count the work of the standby, which the progress of its move leaves out.
	passes    uint32
	sentBytes int64

	assessed atomic.Pointer[assessment] // nil until the destination has confirmed the first copy
}

// assessment is the state of a resting standby after a pass.
type assessment struct {
	migratorapi.StandbyReport
	at time.Time
}

// wake passes the move's configuration and start time to the reader's goroutine.
func (r *rest) wake(cfg migratorapi.SourceConfig, began time.Time) {
	r.cfg, r.began = cfg, began
	close(r.woken)
}

// wakes returns the channel that ends a standby's wait for the next pass. It returns nil during a move.
func (r *rest) wakes() <-chan struct{} {
	if r.guest == nil {
		return nil
	}
	return r.woken
}

func closed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// restAfterPass handles the end of a standby's pass, and waits until the next pass is due or the move is commanded. It
// does not consult the policy's Decide, so no decision to stop the guest or to refuse can arise.
func (r *reader) restAfterPass(took time.Duration) error {
	r.rest.guest.Rest(true)
	defer r.rest.guest.Rest(false)
	defer r.stream.Paused()
	state, copied := r.linkState(), !r.clock.bulk.IsZero()
	if state.Resting = copied; copied {
		state.RestBytes = r.conditions().RestBytes()
	}
	brought := r.table.EndPass(state)
	if !copied {
		r.wait(r.longest(), r.bulkSent)
		r.situation(brought, false)
		return nil
	}
	if err := r.table.Recheck(state.Now); err != nil {
		return err
	}
	if err := r.table.Sweep(state.Now, r.rest.woken); err != nil {
		return err
	}
	if !r.table.Swept() { // the first copy counts only once it has been checked
		r.situation(brought, false)
		return nil
	}
	r.wait(policy.RestInterval, nil)
	// Assess the standby now that the link has had its time for the pass. Right after the pass, every guest would seem
	// to lag by a whole interval.
	s, _ := r.situation(brought, r.remote.AnsweredSince(r.clock.bulk))
	if !s.AllSentOnce || s.Pass == 1 || closed(r.rest.woken) { // the first pass has all memory, and shows no lag
		return nil
	}
	r.assess(s, took)
	if s.Estimate() <= s.Limit() || time.Since(r.rest.probed) < probeInterval {
		return nil
	}
	// The rate may date from a time when the link or the CPUs were busy, and a rest's short bursts never correct it.
	r.rest.probed = time.Now()
	return r.remote.probeRate()
}

// probeInterval is how often a standby that is not warm measures the link again. That takes 0.6 Mbit/s on average.
const probeInterval = time.Minute

// assess publishes the state of a resting standby. took is the duration of the last pass.
func (r *reader) assess(s policy.Situation, took time.Duration) {
	// A move begins with a pass like the last one. It then sends the pages of that pass and the held pages.
	lag := s.PendingBytes + s.ArrivedBytes
	report := migratorapi.StandbyReport{
		Warm:          s.Estimate() <= s.Limit(),
		CopiedPercent: 100,
		LagBytes:      lag,
		LagMs:         sendingMs(lag, s.Ratio, s.LinkBytesPerS),
		MoveMs:        sendingMs(lag, s.Ratio, s.LinkBytesPerS) + migratorapi.Ms(2*took+s.Lag+policy.StopAllowance+s.Fixed),
	}
	if r.rest.assessed.Swap(&assessment{report, time.Now()}) == nil {
		go debug.FreeOSMemory() // a resting process allocates too little to get rid of the first copy's garbage
	}
}

// sendingMs returns the time to send that much memory, or 0 if the link's rate is unknown.
func sendingMs(bytes int64, ratio, linkBytesPerS float64) float64 {
	if linkBytesPerS <= 0 {
		return 0
	}
	return 1000 * float64(bytes) * ratio / linkBytesPerS
}

// standbyReport returns the state of the standby, without its cost. Any goroutine may call it.
func (r *reader) standbyReport() (report migratorapi.StandbyReport) {
	if assessed := r.rest.assessed.Load(); assessed != nil {
		report = assessed.StandbyReport
		report.Warm = report.Warm && time.Since(assessed.at) < silenceTimeout // the hypervisor may hang
		return report
	}
	if r.passes.Load() == 0 {
		return report
	}
	copied, left := r.table.Progress()
	report.CopiedPercent = min(99, 100*copied/r.table.Pages())
	report.LagBytes = int64(left) * stream.PageSize
	report.LagMs = sendingMs(report.LagBytes, r.remote.Ratio(), r.remote.bytesPerS())
	report.MoveMs = report.LagMs + migratorapi.Ms(r.rest.fixed)
	return report
}

// endRest makes the reader continue as the commanded move. If the first copy is complete, the move continues as if that
// copy had only just ended. The policy's time limits then exclude the rest, and the destination must answer again
// before the guest is stopped.
func (r *reader) endRest() {
	r.rest.guest, r.cfg, r.began = nil, r.rest.cfg, r.rest.began
	r.rest.passes, r.rest.sentBytes = r.passes.Load()-1, r.remote.meter.Sent.Load()
	if c := &r.clock; !c.bulk.IsZero() {
		now := time.Now()
		c.rested, c.bulk = now.Sub(c.bulk), now
	}
}
