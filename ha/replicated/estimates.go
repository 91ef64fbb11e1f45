package replicated

// ResetEstimates makes every host ignore the moves up to now when it estimates a move of the guest. Only a move yields
// a new measurement, so a guest whose estimate exceeds its budget could otherwise not move until the old ones expire.
type ResetEstimates struct {
	Guest  string `json:"guest"`
	Reason string `json:"reason"`
}

func (s *State) resetEstimates(c ResetEstimates, by Requester) *Refusal {
	g, ok := s.Guests[c.Guest]
	if !ok {
		return UnknownGuest(c.Guest)
	}
	g.EstimatesResetMs = by.AtMs
	s.Guests[c.Guest] = g
	s.Generation++ // refused moves are retried
	s.note(by, Event{Kind: EventEstimatesReset, Guest: c.Guest,
		Text: withReason("the estimates for moves of guest "+c.Guest+" are reset", c.Reason)})
	return nil
}

// MeasuredSinceMs returns the wall-clock time in milliseconds after which a measurement counts for the guest's
// estimates. A reset that lies in the future was made with a wrong clock. It is ignored, because it would hide every
// new measurement.
func (g Guest) MeasuredSinceMs(nowMs int64) int64 {
	if g.EstimatesResetMs > nowMs+resetSkewMs {
		return 0
	}
	return g.EstimatesResetMs
}

// resetSkewMs is how far the clock of the host that submitted a reset may be ahead, in milliseconds.
const resetSkewMs = 60_000
