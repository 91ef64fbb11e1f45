package guestadd

import (
	"context"
	"fmt"
	"slices"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/vm/importer"
)

const (
	pollInterval = 500 * time.Millisecond
	// startTime is the time that the site may take to start a new guest. The guest's boot time comes on top.
	startTime = 30 * time.Second
)

// AwaitProtection waits until each of the started guests that is a supervised member of a group is able to trip, and
// returns the state of their groups. It calls onWait for each poll before that.
func AwaitProtection(
	ctx context.Context, conn api.Conn, guests []importer.Imported, onWait func(api.Progress),
) ([]api.GroupStatus, error) {
	var names []string
	var limit time.Duration
	for _, m := range guests {
		if g := m.Guest; g.RedundancyGroup != "" && g.Publishes() && g.Starts() {
			names, limit = append(names, g.Name), max(limit, startTime+g.BootTimeout())
		}
	}
	if len(names) == 0 {
		return nil, nil
	}
	for end := time.After(limit); ; {
		groups, missing := protection(ctx, conn, names)
		if missing == "" {
			return groups, nil
		}
		onWait(api.Progress{Phase: api.PhaseWait, Text: missing})
		select {
		case <-time.After(pollInterval):
			continue
		case <-end:
		case <-ctx.Done():
		}
		return nil, fmt.Errorf("the guests were added, but are not known to be able to trip: %s; "+
			"see `bumpless status`, `bumpless guest show` and `bumpless guest console GUEST`", missing)
	}
}

// protection returns the groups of the named guests, or why one of the guests is not able to trip.
func protection(ctx context.Context, conn api.Conn, names []string) (groups []api.GroupStatus, missing string) {
	ctx, cancel := context.WithTimeout(ctx, api.CallTimeout)
	defer cancel()
	s, err := api.GetStatus.Call(ctx, conn, api.Nothing{})
	if err != nil {
		return nil, err.Error()
	}
	for _, name := range names {
		i := slices.IndexFunc(s.Guests, func(g api.Guest) bool { return g.Name == name })
		if i < 0 {
			return nil, fmt.Sprintf("host %s does not know guest %s", s.Host, name)
		}
		if g := s.Guests[i]; g.Condition != api.ConditionAble {
			return nil, append(g.Faults(), fmt.Sprintf("guest %s is %s", name, g.State()))[0]
		}
	}
	return slices.DeleteFunc(s.Groups, func(g api.GroupStatus) bool {
		return !slices.ContainsFunc(g.Guests, func(name string) bool { return slices.Contains(names, name) })
	}), ""
}
