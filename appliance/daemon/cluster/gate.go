package cluster

import (
	"context"
	"time"

	"bumpless/appliance/host/clock"
	"bumpless/ha/replicated"
)

const (
	// partnerTimeout is how long a request waits for a partner that is briefly late, in addition to two pings.
	partnerTimeout = time.Second
	partnerPoll    = 20 * time.Millisecond
)

// Check returns the error that Submit would return for c in the given state. If c passes the gate only because of
// c.Force, note is a clause for the user that states what is overridden.
func (m *Member) Check(ctx context.Context, state replicated.State, c replicated.Command) (note string, err error) {
	c = m.observed(ctx, state, c)
	if err := replicated.Check(state, c).Err(); err != nil {
		return "", Refusal(err)
	}
	if o, _ := state.Gate(c); o != nil {
		note = "; WARNING: " + o.Text
	}
	return note, nil
}

// observed returns c with this host's observations of the guests, if c must pass the gate of ha/replicated. Submit
// calls it for every command, so that no endpoint can interrupt a guest without them.
func (m *Member) observed(ctx context.Context, state replicated.State, c replicated.Command) replicated.Command {
	if !state.Gated(c) {
		return c
	}
	// Only a report that arrives after the request shows that the partner's server has not just failed.
	for began := time.Now(); ; {
		c.Observations = new(m.Observe(state, time.Since(began)))
		override, refused := state.Gate(c)
		blocked := override != nil || refused != nil && refused.Code == replicated.PartnerDown
		if !blocked || time.Since(began) > partnerTimeout+2*m.timing().PetInterval || !clock.Pause(ctx, partnerPoll) {
			return c
		}
	}
}
