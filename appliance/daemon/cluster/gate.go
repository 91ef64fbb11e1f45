package cluster

import (
	"context"
	"time"

	"bumpless/appliance/host/clock"
	"bumpless/ha/replicated"
)

const (
	// partnerTimeout is how long a request to interrupt a guest waits for the guest's redundant partner to recover, if
	// the partner's frames are briefly late. The time for two pings is added to it.
	partnerTimeout = time.Second
	partnerPoll    = 20 * time.Millisecond
)

// Check returns the error that Submit would return for command c in the given state. If c passes the gate only by
// c.Force, or only because of an unsupervised partner, note warns the user of that.
// forced is true in the first case.
func (m *Member) Check(
	ctx context.Context, state replicated.State, c replicated.Command,
) (note string, forced bool, err error) {
	c = m.observed(ctx, state, c.From(m.Self))
	if err := replicated.Check(state, c).Err(); err != nil {
		return "", false, Refusal(err)
	}
	o, _ := state.Gate(c)
	if o != nil {
		note = "; WARNING: " + o.Text
	}
	for _, partner := range state.Unsupervised(c) {
		note += "; WARNING: the partner " + partner + " runs, but is unsupervised: without streams or a heartbeat, " +
			"nothing shows that it can trip"
	}
	return note, o != nil, nil
}

// observed adds this host's observations of the guests' health to c, if ha/replicated needs them to decide whether c
// may interrupt a guest. Submit calls it for every command, so that no endpoint can skip that check.
func (m *Member) observed(ctx context.Context, state replicated.State, c replicated.Command) replicated.Command {
	if !state.Gated(c) {
		return c
	}
	// Use only reports that arrive after the request. An older one cannot show that the server of the guest's redundant
	// partner is still up.
	for began := time.Now(); ; {
		c.Observations = new(m.Observe(state, time.Since(began)))
		override, refused := state.Gate(c)
		blocked := override != nil || refused != nil && refused.Code == replicated.PartnerDown
		if !blocked || time.Since(began) > partnerTimeout+2*m.timing().PetInterval || !clock.Pause(ctx, partnerPoll) {
			return c
		}
	}
}
