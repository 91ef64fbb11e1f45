package control

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/cluster"
	"bumpless/appliance/daemon/instances"
	"bumpless/ha/replicated"
)

func refuse(code replicated.Code, format string, args ...any) error {
	return &api.Refusal{Code: string(code), Text: fmt.Sprintf(format, args...)}
}

// Guest implements api.Backend.
func (b *Backend) Guest(ctx context.Context, by api.Caller, r api.GuestRequest) (api.Accepted, error) {
	state, err := b.Cluster.StateForOrder(ctx)
	if err != nil {
		return api.Accepted{}, err
	}
	switch r.Change {
	case api.AddGuest, api.EditGuest:
		return b.defineGuest(ctx, state, by, r)
	case api.ResizeGuest:
		return b.resizeGuest(ctx, state, by, r)
	case api.RemoveGuest:
		return b.removeGuest(ctx, state, by, r)
	case api.UseReplica:
		return b.useReplica(ctx, state, by, r)
	}
	return api.Accepted{}, refuse(replicated.Malformed, "change %q: want add, edit, resize, remove or use-replica", r.Change)
}

func (b *Backend) defineGuest(ctx context.Context, state replicated.State, by api.Caller, r api.GuestRequest) (api.Accepted, error) {
	if r.Change == api.AddGuest && r.Guest != "" {
		return api.Accepted{}, refuse(replicated.Malformed, "guest %.80q: a new guest has its name in its definition", r.Guest) // it would hide one whose disks the new one takes
	}
	others := b.others(r.Guest)
	g, err := b.Config.Current().ParseGuest(r.File, []byte(r.Definition), others)
	if err != nil {
		return api.Accepted{}, refuse(replicated.Malformed, "%v", err)
	}
	if r.Change == api.EditGuest && g.Name != r.Guest {
		return api.Accepted{}, refuse(replicated.Malformed, "the definition is of guest %s, not of %s: a guest keeps its name", g.Name, r.Guest)
	}
	if err := mayGive(by, b.known(r.Guest), g); err != nil {
		return api.Accepted{}, err
	}
	text, err := g.Definition()
	if err != nil {
		return api.Accepted{}, err
	}
	define := &replicated.DefineGuest{GuestSpec: instances.Registration(g), Definition: string(text), WantRunning: g.Starts() && !r.Off, PrevIndex: r.PrevIndex}
	if was, inSiteFile := b.inSiteFile(g.Name); inSiteFile {
		if r.Change == api.AddGuest {
			return api.Accepted{}, refuse(replicated.AlreadyExists, "guest %s is there already: `bumpless guest edit %s` changes it", g.Name, g.Name)
		}
		former, err := was.Definition()
		if err != nil {
			return api.Accepted{}, err
		}
		define.Former = string(former)
	}
	plan, err := b.whoCanRun(ctx, g, define, r.DryRun)
	if err != nil {
		return api.Accepted{}, err
	}
	c := replicated.Command{Version: replicated.CommandVersion, By: order(by), DefineGuest: define}
	if refused := replicated.Check(state, c).Err(); refused != nil {
		return api.Accepted{}, cluster.Refusal(refused)
	}
	for _, partner := range b.Config.Current().StopNeedlessly(g, others) {
		plan = append(plan, fmt.Sprintf("its partner %s stops when its host is isolated, and no other server could take it: say when_isolated: run (`bumpless guest edit %s`)", partner, partner))
	}
	if kept := b.Config.Current().Move.MarginMs + b.Config.Current().Move.ResumeLatencyMs; g.BudgetMs <= kept {
		plan = append(plan, fmt.Sprintf("it is not moved within %d ms: %d ms of a budget are kept as move.margin_ms, and %d ms for its resume until moves have measured that: say more than %d",
			g.BudgetMs, b.Config.Current().Move.MarginMs, b.Config.Current().Move.ResumeLatencyMs, kept))
	}
	a := api.Accepted{Text: defined(state, r, g, define.WantRunning), Plan: plan}
	if r.DryRun {
		a.Text = "would do so: " + a.Text
		return a, nil
	}
	return a, b.Cluster.Order(ctx, c)
}

// defined says what a new definition does.
func defined(s replicated.State, r api.GuestRequest, g config.Guest, starts bool) string {
	switch running := len(s.Guests[g.Name].MayRun) > 0; {
	case r.Change == api.EditGuest && running:
		return fmt.Sprintf("guest %s is changed; changes of its hardware wait for its next start: `bumpless restart %s`", g.Name, g.Name)
	case r.Change == api.EditGuest:
		return fmt.Sprintf("guest %s is changed", g.Name)
	case starts:
		return fmt.Sprintf("guest %s is part of the site, and is started", g.Name)
	}
	return fmt.Sprintf("guest %s is part of the site: `bumpless start %s` starts it", g.Name, g.Name)
}

// others returns the newest definitions of all guests except one.
func (b *Backend) others(except string) []config.Guest {
	return slices.DeleteFunc(slices.Clone(b.Config.Current().Guests), func(g config.Guest) bool { return g.Name == except })
}

// known returns the newest definition of the named guest, or the zero Guest.
func (b *Backend) known(name string) config.Guest {
	g, _ := b.Config.Current().Guest(name)
	return g
}

func (b *Backend) inSiteFile(name string) (config.Guest, bool) {
	i := slices.IndexFunc(b.FileGuests, func(g config.Guest) bool { return g.Name == name })
	if i < 0 {
		return config.Guest{}, false
	}
	return b.FileGuests[i], true
}

// whoCanRun asks each server. A guest that none can run is refused. A new guest with local disks
// begins where their images are. In a dry run those that are yet to be made of images may be missing.
func (b *Backend) whoCanRun(ctx context.Context, g config.Guest, define *replicated.DefineGuest, dryRun bool) (plan []string, err error) {
	var able, withDisks, written []string
	fresh := define.PrevIndex == 0 && define.Former == ""
	devices := map[string]api.GuestCheck{} // by host
	for _, host := range b.Config.Current().Servers() {
		check, err := b.checkGuest(ctx, host, api.CheckGuestRequest{Definition: define.Definition, New: fresh, DisksPending: dryRun})
		if unfit := unfitDisks(host, g.Name, check, define.WantRunning); unfit != nil {
			return plan, unfit
		}
		switch {
		case err != nil:
			plan = append(plan, fmt.Sprintf("%s did not say whether it can run it: %v", host, err))
			continue
		case len(check.Missing) > 0:
			plan = append(plan, fmt.Sprintf("%s cannot run it: %s", host, strings.Join(check.Missing, "; ")))
			continue
		}
		if other := otherDisks(devices, check); other != "" {
			return plan, refuse("missing-prerequisite", "%s on %s: a disk of the kind shared must be the same on every server", other, host)
		}
		devices[host] = check
		able = append(able, host)
		if check.HasDisks {
			withDisks = append(withDisks, host)
			written = append(written, fmt.Sprintf("%s (written to last %s)", host, time.UnixMilli(check.DisksModifiedMs).Format("2006-01-02 15:04:05 MST")))
		}
		if lacks := lacksMemory(b.Loop.State(), host, g.Name, g.MemoryMiB); lacks != "" {
			plan = append(plan, lacks+": it is neither started nor moved there until there is room")
		} else {
			plan = append(plan, host+" can run it")
		}
		for _, text := range check.DisksInUse {
			plan = append(plan, fmt.Sprintf("%s: %s: shut that down before `bumpless start %s`", host, text, g.Name))
		}
	}
	if len(able) == 0 {
		return plan, refuse("missing-prerequisite", "no server can run guest %s: %s", g.Name, strings.Join(plan, "; "))
	}
	if !define.LocalDisk || !fresh {
		return plan, nil
	}
	switch {
	case len(withDisks) == 0 && dryRun && slices.ContainsFunc(g.Disks, func(d config.Disk) bool { return d.Image != "" }):
		return append(plan, "its disks are made first"), nil
	case len(withDisks) == 0:
		return plan, refuse(replicated.DiskElsewhere, "no server has the images of guest %s's local disks: copy them to one", g.Name)
	case slices.Contains(withDisks, g.PreferredHost):
		define.DiskHost = g.PreferredHost
	case len(withDisks) > 1:
		return plan, refuse(replicated.DiskElsewhere, "%s have images of guest %s's local disks: say by --preferred-host HOST which ones count", strings.Join(written, " and "), g.Name)
	default:
		define.DiskHost = withDisks[0]
	}
	return append(plan, "it begins on "+define.DiskHost+", which has its disks"), nil
}

// otherDisks names a shared disk that is another one on one of the hosts, "" for none: what the guest
// writes would be lost with its first move.
func otherDisks(devices map[string]api.GuestCheck, here api.GuestCheck) string {
	for _, host := range slices.Sorted(maps.Keys(devices)) {
		for _, path := range slices.Sorted(maps.Keys(here.SharedDevices)) {
			there, is := devices[host].SharedDevices[path]
			if differ := instances.OtherDisk(there, here.SharedDevices[path]); is && differ != "" {
				return fmt.Sprintf("%s is one disk on %s, and another one (%s)", path, host, differ)
			}
		}
	}
	return ""
}

// unfitDisks refuses a new guest whose disks on a host are of another format than it says, or that
// is to start while another program has them.
func unfitDisks(host, guest string, check api.GuestCheck, starts bool) error {
	switch {
	case len(check.DisksWrongFormat) > 0:
		return refuse(replicated.Malformed, "on host %s %s: correct that in the guest's file", host, strings.Join(check.DisksWrongFormat, "; "))
	case len(check.DisksInUse) > 0 && starts:
		return refuse("busy", "on host %s %s: shut that down first, in libvirt by `virsh shutdown %s` and `virsh autostart --disable %s`; or say --off, and start the guest later",
			host, strings.Join(check.DisksInUse, "; "), guest, guest)
	}
	return nil
}

// lacks refuses a move to a host that could not run the guest. A host that does not answer is
// judged by its daemon when the move comes.
func (b *Backend) lacks(ctx context.Context, host string, g replicated.Guest) error {
	guests := b.Config.Current().Instances()
	i := slices.IndexFunc(guests, func(c config.Guest) bool { return c.Name == g.Name })
	if i < 0 {
		return nil // the destination refuses a guest that it does not know
	}
	text, err := guests[i].Definition()
	if err != nil {
		return err
	}
	check, err := b.checkGuest(ctx, host, api.CheckGuestRequest{Definition: string(text)})
	if err != nil || len(check.Missing) == 0 {
		return nil
	}
	return refuse("missing-prerequisite", "host %s cannot run guest %s: %s", host, g.Name, strings.Join(check.Missing, "; "))
}

func (b *Backend) checkGuest(ctx context.Context, host string, r api.CheckGuestRequest) (api.GuestCheck, error) {
	ctx, cancel := context.WithTimeout(ctx, b.Config.Current().Timing.Patience(instances.AskWait))
	defer cancel()
	if host == b.Self {
		return b.Copies.CheckGuest(ctx, r)
	}
	return b.Cluster.Peer(host).CheckGuest(ctx, r)
}

func (b *Backend) removeGuest(ctx context.Context, state replicated.State, by api.Caller, r api.GuestRequest) (api.Accepted, error) {
	if _, is := b.inSiteFile(r.Guest); is {
		return api.Accepted{}, refuse(replicated.NotAllowed, "guest %s stands in the site file: delete it there on every host, restart their daemons, and order it again", r.Guest)
	}
	c := replicated.Command{Version: replicated.CommandVersion, By: order(by), RemoveGuest: &replicated.RemoveGuest{Guest: r.Guest}}
	if refused := replicated.Check(state, c).Err(); refused != nil {
		return api.Accepted{}, cluster.Refusal(refused)
	}
	a := api.Accepted{Text: fmt.Sprintf("guest %s is no part of the site any more; its disks stay", r.Guest)}
	if r.DryRun {
		a.Text = fmt.Sprintf("would take guest %s out of the site; its disks stay", r.Guest)
		return a, nil
	}
	return a, b.Cluster.Order(ctx, c)
}

// useReplica is a person's word that an old copy of a lost guest's disks will do.
func (b *Backend) useReplica(ctx context.Context, state replicated.State, by api.Caller, r api.GuestRequest) (api.Accepted, error) {
	c := replicated.Command{Version: replicated.CommandVersion, By: order(by), UseReplica: &replicated.UseReplica{Guest: r.Guest}}
	if refused := replicated.Check(state, c).Err(); refused != nil {
		return api.Accepted{}, cluster.Refusal(refused)
	}
	replica := state.Guests[r.Guest].Replica
	a := api.Accepted{Text: fmt.Sprintf("guest %s goes on with its disks as they were on %s, on host %s", r.Guest, time.UnixMilli(replica.AtMs).Format("2006-01-02 15:04:05 MST"), replica.Host)}
	if r.DryRun {
		a.Text = "would do so: " + a.Text
		return a, nil
	}
	return a, b.Cluster.Order(ctx, c)
}

// Definition implements api.Backend.
func (b *Backend) Definition(ctx context.Context, r api.GuestNameRequest) (api.GuestDefinition, error) {
	g, known := b.Cluster.NewestState(ctx).Guests[r.Guest]
	if !known {
		return api.GuestDefinition{}, refuse(replicated.Unknown, "no guest is named %q: see `bumpless guests`", r.Guest)
	}
	d := api.GuestDefinition{Guest: g.Name, Text: g.Definition, Index: g.Defined, PendingRestart: g.Running != "", DiskHost: g.DiskHost}
	if d.Text != "" {
		return d, nil
	}
	in, is := b.inSiteFile(g.Name)
	if !is {
		return d, refuse(replicated.Unknown, "the site file of host %s does not have guest %s: put the same file on every host", b.Self, g.Name)
	}
	text, err := in.Definition()
	d.Text = string(text)
	return d, err
}
