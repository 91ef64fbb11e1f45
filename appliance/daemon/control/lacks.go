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
	"bumpless/appliance/vm"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

const (
	// missingInterval is how often a server looks for its guests' files, programs and devices.
	missingInterval = 10 * time.Second
	// missingTimeout is how long that may take. Storage that hangs counts as missing.
	missingTimeout = 20 * time.Second
	// refusalInterval is how often a server checks which moves it would refuse. A report whose wording alone has
	// changed, such as a number of free MiB, is repeated no more often.
	refusalInterval = time.Minute
)

// ReportLacks keeps this server's entries of replicated.Guest.Lacks current, until ctx ends. submit submits a Raft
// command in the server's name.
func (b *Backend) ReportLacks(ctx context.Context, submit func(context.Context, replicated.Command) error) {
	var site *config.Snapshot
	var generation uint64
	var checked time.Time
	refusalsDue := time.Now().Add(refusalInterval / 4) // the guests need the CPUs when the daemon starts
	checks := missingChecks{}
	for wait := b.Loop.NewWait(); wait(ctx, missingInterval/5); {
		s, current := b.Loop.State(), b.Config.Current()
		if current == site && s.Generation == generation && time.Since(checked) < missingInterval ||
			!b.Loop.Summary().CaughtUp {
			continue
		}
		site, generation, checked = current, s.Generation, time.Now()
		var p *preflight
		if checked.After(refusalsDue) && len(s.Moves) == 0 { // leave the CPUs to a running move
			p, refusalsDue = b.newPreflight(ctx), checked.Add(refusalInterval)
		}
		find := func(g config.Guest) string { return b.missing(s, current.Site, g) }
		for name, missing := range checks.run(ctx, current.Guests, find) {
			g := s.Guests[name]
			was := g.Lacks[b.Self]
			l := was
			if p != nil {
				l = p.refusal(s, g, b.Self)
			}
			l.Missing = replicated.ClipTo(replicated.MaxLackText, missing)
			if l == was || p == nil && l.Missing != "" && was.Missing != "" {
				continue
			}
			report := replicated.ReportLack{Host: b.Self, Guest: name, Lack: l}
			if err := submit(ctx, replicated.Command{ReportLack: &report}); err != nil {
				b.Log.Info("cannot report what this server lacks for a guest", "guest", name, "error", err)
				break // the next check reports it again
			}
		}
	}
}

// missing returns what this server lacks to start g, apart from the obstacles that the cluster state shows already.
func (b *Backend) missing(s replicated.State, site config.Site, g config.Guest) string {
	if s.Fit(b.Self, s.Guests[g.Name]).Blocked(plan.ByDesign) {
		return ""
	}
	self, _ := site.Host(b.Self) // a member is in the configuration
	spec, usedMiB := vm.SpecOf(site, self, g), 0
	for i := range spec.Ports {
		spec.Ports[i].Vhost = false // only a move needs vhost-net; a start does without it
	}
	if list, _ := b.Instances.Hypervisor.Missing(spec); len(list) > 0 {
		return strings.Join(list, "; ")
	}
	for name, other := range b.Instances.Hypervisor.AllSpecs() {
		if name != g.Name && s.Guests[name].Owner == b.Self && other.HugePages == spec.HugePages {
			usedMiB += other.MemoryMiB
		}
	}
	return vm.MissingHuge(spec, usedMiB)
}

// missingChecks holds the checks that have not returned yet, by guest.
type missingChecks map[string]chan string

// run returns the result of find for each guest, or nil if ctx ends. A call that hangs is not repeated until it has
// returned.
func (m missingChecks) run(
	ctx context.Context, guests []config.Guest, find func(config.Guest) string,
) map[string]string {
	limited, cancel := context.WithTimeout(ctx, missingTimeout)
	defer cancel()
	for _, g := range guests {
		if m[g.Name] == nil {
			result := make(chan string, 1)
			m[g.Name] = result
			go func() { result <- find(g) }()
		}
	}
	results := map[string]string{}
	for _, g := range guests {
		timeout := limited.Done()
		if len(m[g.Name]) > 0 {
			timeout = nil // another guest's check may have used up the time
		}
		select {
		case results[g.Name] = <-m[g.Name]:
			delete(m, g.Name)
		case <-timeout:
			results[g.Name] = "the storage of its files does not respond (check the mounts there)"
		}
	}
	if ctx.Err() != nil {
		return nil
	}
	return results
}

// refusal returns why host to would refuse a move of g. An unreachable host is no reason, because that is temporary.
func (p *preflight) refusal(s replicated.State, g replicated.Guest, to string) plan.Lack {
	if g.Owner == "" || g.Owner == to || s.Fit(to, g).Blocked(plan.OtherKind|plan.OutOfService) ||
		p.of(g.Owner).err != nil || p.of(to).err != nil {
		return plan.Lack{}
	}
	if _, err := p.check(g, to); err != nil {
		return plan.Lack{From: g.Owner, Refusal: replicated.ClipTo(replicated.MaxLackText, err.Error())}
	}
	return plan.Lack{}
}

// lackAlarms returns an alarm for each server whose lack leaves a guest without a reserve, or without a restart.
func lackAlarms(s replicated.State) (alarms []api.Alarm) {
	for _, g := range s.Guests {
		if !g.WantRunning || len(g.Lacks) == 0 {
			continue
		}
		reserves := slices.DeleteFunc(slices.Collect(maps.Keys(s.Hosts)), func(host string) bool {
			hasData := !g.LocalDisk || host == g.Replica.Host || host == g.DiskHost
			return host == g.Owner || !hasData || g.Failover == plan.Pinned ||
				s.Fit(host, g).Blocked(plan.AgainstStart&^plan.OutOfService)
		})
		intact := slices.ContainsFunc(reserves, func(host string) bool { return g.Lacks[host].Missing == "" })
		for host, l := range g.Lacks {
			if l.Missing != "" && (host == g.Owner || !intact && slices.Contains(reserves, host)) {
				alarms = append(alarms, api.NewAlarm(api.AlarmCannotStart, api.Subject{Host: host, Guest: g.Name},
					fmt.Sprintf("host %s could not start guest %s if it had to: %s", host, g.Name, l.Missing)))
			}
		}
	}
	return alarms
}
