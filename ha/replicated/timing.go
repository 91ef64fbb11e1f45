package replicated

import "fmt"

// A change of the timing settings takes effect in two steps. New leases use the new settings at once, but older leases
// are still valid, and a host's watchdog may still run with its former timeout. Leaders therefore compute the failover
// delay from Config.TimingBound, which is the maximum of the new settings and all earlier ones. A leader lowers that
// maximum with the SettleTiming command once no lease or watchdog can depend on earlier settings. Package agent
// explains why this is safe.

// Timing holds the site's lease timing. Package agent documents the effect of each field.
type Timing struct {
	LeaseMs           int `json:"lease_ms"`
	LeaderLeaseMs     int `json:"leader_lease_ms"`
	ClockDriftPPM     int `json:"clock_drift_ppm"`
	WatchdogTimeoutMs int `json:"watchdog_timeout_ms"`
	ResetTimeMs       int `json:"reset_time_ms"`
	PetIntervalMs     int `json:"pet_interval_ms"`
	ElectionMs        int `json:"election_ms"`
}

// Bounds of the fields of Timing. They keep the computation of the failover delay from overflowing.
const (
	MaxTimingMs      = 600_000
	MaxClockDriftPPM = 100_000
)

// Check returns an error if a field is out of range. It does not check that the fields suit each other.
func (t Timing) Check() error {
	for _, f := range []struct {
		name               string
		value, least, most int
	}{
		{"lease_ms", t.LeaseMs, 1, MaxTimingMs},
		{"leader_lease_ms", t.LeaderLeaseMs, 0, MaxTimingMs},
		{"clock_drift_ppm", t.ClockDriftPPM, 0, MaxClockDriftPPM},
		{"watchdog_timeout_ms", t.WatchdogTimeoutMs, 1, MaxTimingMs},
		{"reset_time_ms", t.ResetTimeMs, 0, MaxTimingMs},
		{"pet_interval_ms", t.PetIntervalMs, 1, MaxTimingMs},
		{"election_ms", t.ElectionMs, 1, MaxTimingMs},
	} {
		if f.value < f.least || f.value > f.most {
			return fmt.Errorf("timing.%s is %d: want %d to %d", f.name, f.value, f.least, f.most)
		}
	}
	return nil
}

// Max returns the larger value of each field of t and u.
func (t Timing) Max(u Timing) Timing {
	return Timing{
		LeaseMs:           max(t.LeaseMs, u.LeaseMs),
		LeaderLeaseMs:     max(t.LeaderLeaseMs, u.LeaderLeaseMs),
		ClockDriftPPM:     max(t.ClockDriftPPM, u.ClockDriftPPM),
		WatchdogTimeoutMs: max(t.WatchdogTimeoutMs, u.WatchdogTimeoutMs),
		ResetTimeMs:       max(t.ResetTimeMs, u.ResetTimeMs),
		PetIntervalMs:     max(t.PetIntervalMs, u.PetIntervalMs),
		ElectionMs:        max(t.ElectionMs, u.ElectionMs),
	}
}

// SettleTiming declares that no lease with an earlier, longer timing is still held. It lowers Config.TimingBound, from
// which the failover delay is computed, to Config.Timing. It depends on the leases that one leader has granted, so only
// that leader proposes it, and it is valid only in that leader's term.
type SettleTiming struct {
	// Revision is the Config.Revision whose timing the leader has checked. If that is no longer the current revision,
	// the command is refused as Stale.
	Revision uint64 `json:"revision"`
}

func (c *Config) setTiming(t Timing) {
	c.Timing, c.TimingBound = t, c.TimingBound.Max(t)
}

func (s *State) settleTiming(c SettleTiming, by Requester) *Refusal {
	if c.Revision != s.Config.Revision {
		return refuse(Stale, "the timing of revision %d cannot be settled: revision %d is in force",
			c.Revision, s.Config.Revision)
	}
	if s.Config.TimingBound == s.Config.Timing {
		return nil
	}
	s.Config.TimingBound = s.Config.Timing
	s.note(by, Event{
		Kind: EventTimingSettled,
		Text: "the shorter timing is in force: no host uses the previous timing any more",
	})
	return nil
}
