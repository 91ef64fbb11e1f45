package control

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/cluster/siteconfig"
	"bumpless/ha/replicated"
)

func (b *Backend) registerConfig(mux *api.Mux) {
	api.Handle(mux, api.GetConfig, b.getConfig)
	api.Handle(mux, api.GetConfigHistory, api.IgnoreRequest(b.configHistory))
	api.Handle(mux, api.ApplyConfig, b.applyConfig)
	api.Handle(mux, api.RollbackConfig, b.rollbackConfig)
}

// getConfig returns the newest configuration that this host knows. It needs no quorum.
func (b *Backend) getConfig(ctx context.Context, by api.Caller, _ api.Nothing) (api.Config, error) {
	state := b.Cluster.NewestState(ctx)
	site := b.Config.Current().Site
	if newest, err := b.newestConfig(state); err == nil && newest.Revision >= site.Revision {
		site = newest
	}
	if by.IsUser() && !by.May(api.EffectHostFiles) {
		site = site.Redact()
	}
	c := api.Config{Revision: site.Revision, Text: string(site.YAML())}
	if by.IsHost() {
		c.Verified = b.Revisions.Verified()
	}
	return c, nil
}

// configHistory returns the revisions that the cluster keeps, oldest first.
func (b *Backend) configHistory(ctx context.Context) ([]api.ConfigRevision, error) {
	list := []api.ConfigRevision{}
	for _, c := range b.Cluster.NewestState(ctx).Config.History {
		list = append(list, api.ConfigRevision{
			Revision: int(c.Revision),
			By:       api.Caller{Name: c.By.Name, Role: c.By.Role, Via: c.By.Via},
			AtMs:     c.By.AtMs,
			Summary:  c.Summary(),
			Comment:  c.Comment,
		})
	}
	return list, nil
}

func (b *Backend) applyConfig(ctx context.Context, by api.Caller, r api.ApplyConfigRequest) (api.ConfigResult, error) {
	next, err := config.Parse(r.File, []byte(r.Text))
	if err != nil {
		return api.ConfigResult{}, api.Refusef(replicated.Malformed, "%v", err)
	}
	return b.changeConfig(ctx, by, configEdit{
		comment:  r.Comment,
		dryRun:   r.DryRun,
		restored: r.Restored,
		stopped:  len(r.Restored) > 0,
		replaces: true,
		apply: func(_ replicated.State, old config.Site) (config.Site, error) {
			next := next.Unredact(old)
			return next, mayReplace(old, next, r.ConfigOptions)
		},
	})
}

func (b *Backend) rollbackConfig(
	ctx context.Context, by api.Caller, r api.RollbackConfigRequest,
) (api.ConfigResult, error) {
	state, err := b.Cluster.StateForRequest(ctx)
	if err != nil {
		return api.ConfigResult{}, err
	}
	next, err := b.rollbackTarget(state, &r)
	if err != nil {
		return api.ConfigResult{}, api.Refusef(replicated.NotFound, "%v", err)
	}
	var kept bool
	result, err := b.changeConfig(ctx, by, configEdit{
		comment:  strings.TrimSuffix(fmt.Sprintf("rollback to revision %d: %s", next.Revision, r.Comment), ": "),
		dryRun:   r.DryRun,
		replaces: true,
		apply: func(_ replicated.State, old config.Site) (config.Site, error) {
			kept = !slices.Equal(next.Users, old.Users)
			next := rolledBack(old, next)
			return next, mayReplace(old, next, r.ConfigOptions)
		},
	})
	if kept {
		result.Notes = append(result.Notes, "a rollback does not change accounts: use `bumpless user`")
	}
	return result, err
}

// rollbackTarget returns the configuration that r asks for. It sets r.Base for a rollback to the previous revision, so
// that a concurrent change cannot alter which revision that is.
func (b *Backend) rollbackTarget(state replicated.State, r *api.RollbackConfigRequest) (config.Site, error) {
	if r.Revision != 0 {
		return b.Revisions.Read(state, uint64(max(0, r.Revision)))
	}
	if _, err := b.Revisions.Newest(state); errors.Is(err, siteconfig.ErrUnverified) {
		return b.Revisions.Applied(), nil
	}
	if r.Base = cmp.Or(r.Base, int(state.Config.Revision)); r.Base == 1 {
		return config.Site{}, errors.New("revision 1 is the first configuration: there is nothing to roll back")
	}
	return b.Revisions.Read(state, uint64(max(0, r.Base-1)))
}

// rolledBack returns the configuration that replaces now in a rollback to earlier. It has the present accounts, because
// a removed account, an old password or a former role must not give access again.
func rolledBack(now, earlier config.Site) config.Site {
	earlier.Revision, earlier.Users = 0, now.Users
	return earlier
}

// mayReplace refuses to replace old by next if that would undo a change that the user has not seen, or
// remove a guest without --prune.
func mayReplace(old, next config.Site, o api.ConfigOptions) error {
	if len(allChanges(old, next)) == 0 {
		return nil
	}
	for _, base := range []int{next.Revision, o.Base} {
		if base != 0 && base != old.Revision {
			return api.Refusef(replicated.Stale,
				"the change is based on revision %d, but revision %d is in force, and nothing was changed: "+
					"repeat your change on the output of `bumpless config show`, "+
					"or delete the file's revision line to overwrite", base, old.Revision)
		}
	}
	var removed []string
	for _, g := range old.Guests {
		if _, stays := next.Guest(g.Name); !stays {
			removed = append(removed, g.Name)
		}
	}
	if len(removed) > 0 && !o.Prune {
		return api.Refusef(replicated.NotAllowed,
			"the change would remove %s, including UEFI variables and TPM state: pass --prune to confirm, "+
				"or keep the definition (`bumpless guest export`)", strings.Join(removed, ", "))
	}
	return nil
}
