package control

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/cluster"
	"bumpless/appliance/daemon/siteconfig"
	"bumpless/ha/replicated"
)

// configEdit is a change of the configuration. Every request that changes settings or guests is one.
type configEdit struct {
	// apply returns the new configuration, given the newest state and its configuration.
	apply func(replicated.State, config.Site) (config.Site, error)
	// comment is stored in the history.
	comment string
	// stopped leaves new guests stopped, whatever their autostart field is.
	stopped bool
	dryRun  bool
}

// maxEditAttempts bounds how often an edit is recomputed because another one was committed first.
const maxEditAttempts = 5

// changeConfig validates an edit and commits it as one revision. If another revision is committed
// first, the edit is applied to that one; e.apply decides whether this is a conflict.
func (b *Backend) changeConfig(ctx context.Context, by api.Caller, e configEdit) (api.ConfigResult, error) {
	for attempt := 1; ; attempt++ {
		state, err := b.Cluster.StateForOrder(ctx)
		if err != nil {
			return api.ConfigResult{}, err
		}
		c, result, err := b.prepareEdit(ctx, state, by, e)
		if err != nil || e.dryRun || len(result.Changes) == 0 {
			return result, err
		}
		var refusal *api.Refusal
		err = b.Cluster.Order(ctx, c)
		if errors.As(err, &refusal) && refusal.Code == string(replicated.Stale) && attempt < maxEditAttempts {
			continue
		}
		result.Revision++
		return result, err
	}
}

// prepareEdit returns the Raft command of an edit, and what the command would change.
func (b *Backend) prepareEdit(ctx context.Context, state replicated.State, by api.Caller, e configEdit) (c replicated.Command, r api.ConfigResult, err error) {
	old, err := newestConfig(state)
	if err != nil {
		return c, r, err
	}
	next, err := e.apply(state, old)
	if err != nil {
		return c, r, err
	}
	// Every host parses the canonical form, so that is the text that must be valid.
	if next, err = config.Parse("after the change", next.YAML()); err != nil {
		return c, r, refuse(replicated.Malformed, "%v", config.WithoutPositions(err))
	}
	r = api.ConfigResult{Revision: old.Revision, Changes: config.Diff(old, next)}
	if len(r.Changes) == 0 {
		return c, r, nil
	}
	if err := siteconfig.Check(state, old, next); err != nil {
		return c, r, refuse(replicated.NotAllowed, "%v", err)
	}
	set := siteconfig.Command(old, next)
	set.Comment = e.comment
	for i := range set.Define {
		set.Define[i].WantRunning = set.Define[i].WantRunning && !e.stopped
		notes, err := b.admitGuest(ctx, state, by, old, next, &set.Define[i], e.dryRun)
		if err != nil {
			return c, r, err
		}
		r.Notes = append(r.Notes, notes...)
	}
	r.Notes = append(r.Notes, hostNotes(state, old, next)...)
	c = replicated.Command{Version: replicated.CommandVersion, By: order(by), SetConfig: set}
	return c, r, cluster.Refusal(replicated.Check(state, c).Err())
}

// newestConfig returns the configuration of state.
func newestConfig(state replicated.State) (config.Site, error) {
	if state.Config.Revision == 0 {
		return config.Site{}, &api.Refusal{Code: "no-leader", Text: "the cluster has no configuration yet: run `bumpless init` once, or repeat the command"}
	}
	return siteconfig.Read(state, state.Config.Revision)
}

// hostNotes returns the steps that an operator must take after a change of the hosts.
func hostNotes(state replicated.State, old, next config.Site) (notes []string) {
	if hosts := next.NeedRestart(old); len(hosts) > 0 {
		notes = append(notes, fmt.Sprintf("addresses, role, hypervisor and watchdog take effect when a daemon starts: "+
			"restart the daemons of %s, one at a time; guests keep running", strings.Join(hosts, ", ")))
	}
	for _, name := range next.HostNames() {
		if _, member := state.Hosts[name]; !member && !slices.Contains(old.HostNames(), name) {
			notes = append(notes, fmt.Sprintf("host %[1]s is not a member yet: run `bumpless host add %[1]s`", name))
		}
	}
	return notes
}
