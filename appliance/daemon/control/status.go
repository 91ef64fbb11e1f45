package control

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sort"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/host/clock"
	"bumpless/ha/agent"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// refreshTimeout is how long the status waits for the report of a new leader, which may be unreachable.
const refreshTimeout = 500 * time.Millisecond

// Status handles api.GetStatus.
func (b *Backend) Status(ctx context.Context) (api.Status, error) {
	if leader := b.Raft.Leader(); leader != "" && leader != b.Self && b.Cluster.LastContacts(leader) == nil {
		ctx, cancel := context.WithTimeout(ctx, refreshTimeout)
		defer cancel()
		_, _ = b.Cluster.Refresh(ctx, leader) // after an error, the contacts are shown as unknown
	}
	s, _ := b.status()
	return s, nil
}

// status returns the status, and the hidden and shelved alarms that it leaves out. It sends no request.
func (b *Backend) status() (api.Status, []api.Alarm) {
	agent, leader := b.Loop.Snapshot(), b.Raft.Leader()
	summary, state := agent.Summary(clock.Now()), agent.State()
	hosts, guests := statusLists(state, summary, b.Cluster.LastContacts(leader))
	evidence := b.Supervisor.Evidence()
	evidence.State = state
	reports := b.Alarms.Reports()
	facts := b.facts(agent)
	standbys := b.standbys(state, facts)
	numbers := b.Config.Current().Numbers
	for i, g := range guests {
		guests[i].Number, guests[i].Standby = numbers.Guests[g.Name], standbys.of(g.Name)
		a := evidence.Ability(g.Name)
		guests[i].Condition, guests[i].Reason = a.Condition, a.Reason
		progress := reports[g.Owner].Replicas[g.Name]
		guests[i].WantsReplica = wantsReplica(state, state.Guests[g.Name], progress)
		if g.Replica != nil {
			g.Replica.Progress = progress
		}
		if a.Condition == api.ConditionStartFailed {
			guests[i].StartError = evidence.Reports[g.Owner].Guests[g.Name].StartError
		}
	}
	votes := b.Raft.Votes()
	for i := range hosts {
		hosts[i].Votes, hosts[i].Number = votes[hosts[i].Name], numbers.Hosts[hosts[i].Name]
		hosts[i].Evacuation = standbys.evacuation(hosts[i].Name)
	}
	entries, suppressed := b.alarmsWith(evidence), []api.Alarm{}
	for _, e := range entries {
		if e.HiddenBy != "" || e.Shelved != nil {
			suppressed = append(suppressed, e.Alarm)
		}
	}
	alarms := alarmList(entries, false)
	s := api.Status{
		Site:           b.Config.Current().Site.Site,
		Host:           b.Self,
		Leader:         leader,
		AtMs:           time.Now().UnixMilli(),
		Index:          state.Index,
		LeaseLeftS:     summary.LeaseLeft.Seconds(),
		FailoverDelayS: b.Loop.Snapshot().TimingBound().FailoverDelay().Seconds(),
		FailoverDelay:  b.Loop.Snapshot().TimingBound().ExplainFailoverDelay(),
		Alarms:         alarms.Alarms,
		HiddenAlarms:   alarms.Hidden,
		ShelvedAlarms:  alarms.Shelved,
		Notes:          drillNotes(state),
		Groups:         evidence.Groups(),
		Hosts:          hosts,
		IfLost:         losses(facts),
		Paths:          b.Cluster.Paths(),
		Guests:         guests,
	}
	s.Redundancy = api.AssessRedundancy(s, b.Loop.Snapshot().TimingBound().Lease)
	return s, suppressed
}

// statusLists returns the hosts and guests sorted by name. The slices are never nil, so they never encode as JSON null.
func statusLists(
	state replicated.State, summary agent.Summary, lastContacts map[string]float64,
) ([]api.HostStatus, []api.Guest) {
	hosts, guests := []api.HostStatus{}, []api.Guest{}
	for _, h := range state.Hosts {
		line := api.HostStatus{
			Name:      h.Name,
			Role:      h.Role,
			Service:   h.Service,
			Sleep:     h.Sleep,
			Boot:      h.Boot,
			MemoryMiB: h.MemoryMiB,
			Prepared:  h.Prepared,
		}
		if h.Role == replicated.Server {
			line.FreeMemoryMiB = state.FreeMiB(h.Name, "")
			line.Health = cmp.Or(h.Health.State, plan.Unknown)
		}
		if s, known := lastContacts[h.Name]; known {
			line.LastContactS = &s
		}
		hosts = append(hosts, line)
	}
	sort.Slice(hosts, func(i, j int) bool { return hosts[i].Name < hosts[j].Name })
	for _, g := range state.Guests {
		guests = append(guests, guestLine(state, summary, g))
	}
	sort.Slice(guests, func(i, j int) bool { return guests[i].Name < guests[j].Name })
	return hosts, guests
}

func guestLine(state replicated.State, summary agent.Summary, g replicated.Guest) api.Guest {
	line := api.Guest{
		Name:        g.Name,
		WantRunning: g.WantRunning,
		Owner:       g.Owner,
		Epoch:       g.Instance,
		MemoryMiB:   g.MemoryMiB,
		BudgetMs:    g.BudgetMs,
		Group:       g.Group,
		Failover:    g.Policy,
		MayRun:      []string{},
	}
	if r := g.Replica; r.Host != "" {
		line.Replica = &api.Replica{Host: r.Host, InSync: g.ReplicaReady(), SinceMs: r.AtMs,
			Flaw: state.ReplicaFlaw(g), Differs: state.ReplicaDiffers(g)}
	}
	for host := range g.MayRun {
		line.MayRun = append(line.MayRun, host)
	}
	slices.Sort(line.MayRun)
	for _, c := range summary.Instances {
		if c.Guest == g.Name && !state.IsStandby(c.Guest, c.Epoch) {
			line.LocalState = c.Status
		}
	}
	if m, moving := state.Moves[g.Name]; moving {
		line.Move, line.MoveTo, line.MovePhase = m.ID, m.To, string(m.Phase)
	}
	return line
}

// fromLeader returns the response of the leader to a query, if another host is the leader and answers.
func fromLeader[In, Out any](ctx context.Context, b *Backend, e api.Endpoint[In, Out], in In) (out Out, answered bool) {
	asked, err := b.Cluster.AskLeader(ctx, func(ctx context.Context, leader string) (err error) {
		out, err = e.Call(ctx, b.Cluster.Peer(leader), in)
		return err
	})
	return out, asked && err == nil
}

// Explain handles api.Explain. It prefers the leader's answer, because the leader knows which hosts are reachable.
func (b *Backend) Explain(ctx context.Context, r api.ExplainRequest) ([]api.Explanation, error) {
	if list, answered := fromLeader(ctx, b, api.Explain, r); answered {
		return list, nil
	}
	agent := b.Loop.Snapshot()
	names := []string{r.Guest}
	if r.Guest == "" {
		names = nil
		for name := range agent.State().Guests {
			names = append(names, name)
		}
		slices.Sort(names)
	}
	standbys, evidence := b.standbys(agent.State(), b.facts(agent)), b.Supervisor.Evidence()
	list := []api.Explanation{}
	for _, name := range names {
		e, err := agent.Explain(clock.Now(), name)
		if err != nil {
			return nil, api.Refusef(replicated.NotFound, "%v", err)
		}
		detail, err := json.Marshal(e)
		if err != nil {
			return nil, err
		}
		text := e.Text()
		if differ := b.CPUs.Of(name); differ != "" {
			text += "; " + differ
		}
		if a := evidence.Ability(name); a.Condition == api.ConditionStartFailed {
			text = a.Reason + "; " + text
		}
		if g := agent.State().Guests[name]; g.Hypervisor == config.XenHypervisor {
			p := b.newPreflight(ctx)
			if r.Guest == "" {
				p.servers = nil // a list of all guests asks no host
			}
			text += "; " + xenBudget(agent.State(), g, p)
		}
		if s := standbys.of(name); s != nil {
			text += fmt.Sprintf("; it needs a standby, because %s; its standby: %v", s.Purpose, s)
		}
		text += fmt.Sprintf("; its failover policy is %s: %s", e.Failover, e.FailoverReason)
		list = append(list, api.Explanation{Guest: name, Text: text, Detail: detail})
	}
	return list, nil
}

// xenBudget explains which part of a Xen guest's blackout budget is guaranteed, and how much of the budget Xen's xl
// tool needs.
func xenBudget(s replicated.State, g replicated.Guest, p *preflight) string {
	text := "under Xen, a move verifies the guest's memory and sends COMMIT within the budget, or is rolled back; " +
		"the time that xl then takes to resume the guest is not bounded"
	for _, host := range p.servers {
		if host == g.Owner || s.Hosts[host].Unreachable {
			continue
		}
		if there := p.of(host); there.err == nil && there.XenVersion != "" {
			text += fmt.Sprintf("; in addition to the memory transfer, a move to %s needs %d ms of its budget of %d ms",
				host, p.needMs(g.Name, there), g.BudgetMs)
		}
	}
	return text
}

// explain calls Explain and decodes the structured details of each explanation.
func (b *Backend) explain(ctx context.Context, guest string) (list []plan.Explanation, err error) {
	lines, err := b.Explain(ctx, api.ExplainRequest{Guest: guest})
	for _, l := range lines {
		var e plan.Explanation
		if err := json.Unmarshal(l.Detail, &e); err != nil {
			return nil, fmt.Errorf("explain guest %s: %w", l.Guest, err)
		}
		list = append(list, e)
	}
	return list, err
}

// Advise handles api.Advise. It prefers the leader's answer, because only the leader knows the load of all hosts.
func (b *Backend) Advise(ctx context.Context) (api.Advice, error) {
	if a, answered := fromLeader(ctx, b, api.Advise, api.Nothing{}); answered {
		return a, nil
	}
	a := plan.AdviceFor(b.Loop.Snapshot().Facts(clock.Now()))
	detail, err := json.Marshal(a)
	advice := api.Advice{Situation: string(a.Situation), Text: a.Lines(), Detail: detail}
	if !b.Loop.Summary().Leader {
		advice.WithoutLeader = true
		advice.Text = append(advice.Text,
			"host "+b.Self+" is not the leader, so this advice ignores which hosts are reachable and how busy they are")
	}
	for _, p := range a.Proposals {
		if p.Mode == plan.Advise && !advice.WithoutLeader {
			advice.Proposals = append(advice.Proposals, p.Proposal)
		}
	}
	return advice, err
}

// Events handles api.ListEvents.
func (b *Backend) Events(_ context.Context, r api.EventsRequest) ([]api.Event, error) {
	list := []api.Event{}
	for _, e := range b.Loop.State().Events {
		if e.Index > r.After {
			list = append(list, api.Event{
				Index:   e.Index,
				AtMs:    e.By.AtMs,
				By:      e.By.Name,
				Role:    e.By.Role,
				Via:     e.By.Via,
				Kind:    e.Kind,
				Cause:   e.Cause,
				Guest:   e.Guest,
				Host:    e.Host,
				Move:    e.Move,
				From:    e.From,
				To:      e.To,
				Outcome: e.Outcome,
				Proof:   e.Proof,
				Health:  e.Health,
				Text:    e.Text,
			})
		}
	}
	return list, nil
}

// drillNotes returns a status note about the running drill, if there is one.
func drillNotes(s replicated.State) []string {
	if d := s.Drill; d.On() {
		return []string{fmt.Sprintf("drill %s is running on host %s, requested by %s", d, d.Runner, d.RequestedBy.Name)}
	}
	return nil
}
