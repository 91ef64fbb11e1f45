package control

import (
	"context"
	"errors"
	"fmt"

	"bumpless/appliance/api"
	"bumpless/appliance/daemon/guests/instances"
	"bumpless/appliance/vm"
	"bumpless/ha/agent"
	"bumpless/ha/replicated"
	"bumpless/migrate/migratorapi"
)

// preflight runs the hosts' checks for a move before the move is proposed: QEMU, memory, station bus and resume
// latency. It queries each host once. When it checks several moves, the memory that one needs on its destination counts
// as used for the later ones.
type preflight struct {
	ask      func(host string) (instances.Capabilities, error)
	specs    map[string]vm.Spec
	servers  []string
	marginMs int
	// estimates the part of the blackout, in ms, that is not spent sending memory pages
	fixedMs func(guest string, at vm.Capabilities) int
	timing  agent.Timing
	answers map[string]answer
}

type answer struct {
	instances.Capabilities
	err error
}

func (b *Backend) newPreflight(ctx context.Context) *preflight {
	return &preflight{
		specs:    b.Instances.Hypervisor.AllSpecs(),
		servers:  b.Config.Current().Servers(),
		marginMs: b.Config.Current().Move.MarginMs,
		fixedMs:  b.Moves.FixedMs,
		timing:   b.Config.Current().Timing.Agent(),
		answers:  map[string]answer{},
		ask: func(host string) (instances.Capabilities, error) {
			ctx, cancel := context.WithTimeout(ctx, b.Config.Current().Timing.PeerTimeout(instances.CapabilitiesTimeout))
			defer cancel()
			return b.Instances.CapabilitiesOf(ctx, host)
		},
	}
}

func (p *preflight) of(host string) answer {
	if _, asked := p.answers[host]; !asked {
		can, err := p.ask(host)
		p.answers[host] = answer{can, err}
	}
	return p.answers[host]
}

// checkMove asks both hosts about a move of g, for a user's move and for the plan of a drain.
func (b *Backend) checkMove(
	ctx context.Context, p *preflight, g replicated.Guest, to string,
) (resumeLatencyMs int, err error) {
	if err := b.checkDestination(ctx, to, g); err != nil {
		return 0, err
	}
	switch resumeLatencyMs, err = p.move(g, to); {
	case errors.As(err, new(instances.BusError)):
		return 0, api.Refusef("bus-unreachable", "%v", err)
	case err != nil:
		return 0, api.Refusef(replicated.InsufficientResources, "%v", err)
	}
	return resumeLatencyMs, nil
}

// move is like check, but also reserves the guest's memory on the destination for later checks.
func (p *preflight) move(g replicated.Guest, to string) (resumeLatencyMs int, err error) {
	resumeLatencyMs, err = p.check(g, to)
	if err == nil {
		there := p.answers[to]
		there.PromisedMiB += p.specs[g.Name].NeedMiB()
		p.answers[to] = there
	}
	return resumeLatencyMs, err
}

// check returns the guest's resume latency on the destination in ms, or the reason why the move would be refused.
func (p *preflight) check(g replicated.Guest, to string) (resumeLatencyMs int, err error) {
	if err := p.timing.CoversStop(g.BudgetMs); err != nil {
		return 0, err
	}
	spec, here, there := p.specs[g.Name], p.of(g.Owner), p.of(to)
	if there.err != nil {
		return 0, fmt.Errorf("cannot get the capabilities of destination host %s: %w", to, there.err)
	}
	if here.err != nil {
		return 0, fmt.Errorf("cannot get the capabilities of source host %s: %w", g.Owner, here.err)
	}
	if err := there.Accepts(spec, here.Capabilities, p.commonCPU); err != nil {
		return 0, fmt.Errorf("host %s: %w", to, err)
	}
	resumeLatencyMs = there.ResumeLatencyMs[g.Name]
	if err := migratorapi.CheckResumeLatency(g.Name, to, g.BudgetMs, p.marginMs, resumeLatencyMs); err != nil {
		return 0, err
	}
	if err := migratorapi.CheckFixed(g.Name, g.BudgetMs, p.marginMs, resumeLatencyMs,
		p.fixedMs(g.Name, there.Capabilities.Capabilities)); err != nil {
		return 0, err
	}
	return resumeLatencyMs, nil
}

// needMs returns how many ms of the guest's blackout budget a move to the host needs besides the memory transfer.
func (p *preflight) needMs(guest string, there answer) int {
	return p.marginMs + there.ResumeLatencyMs[guest] + p.fixedMs(guest, there.Capabilities.Capabilities)
}

// commonCPU returns the CPU model that all reachable servers support.
func (p *preflight) commonCPU() string {
	var list []vm.CPUs
	for _, host := range p.servers {
		if can := p.of(host); can.err == nil {
			list = append(list, can.CPUs)
		}
	}
	return instances.CommonCPU(list)
}

// budgetText formats a move's budget for the response to a dry run.
func budgetText(budgetMs, resumeLatencyMs int) string {
	if resumeLatencyMs == 0 {
		return fmt.Sprintf("%d ms", budgetMs)
	}
	return fmt.Sprintf("%d ms, %d of them reserved for its resume latency", budgetMs, resumeLatencyMs)
}
