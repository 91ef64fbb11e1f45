package control

import (
	"context"
	"errors"
	"fmt"

	"bumpless/appliance/daemon/instances"
	"bumpless/appliance/host/bridge"
	"bumpless/appliance/vm"
	"bumpless/ha/agent"
	"bumpless/ha/replicated"
	"bumpless/migrate/gatewayapi"
)

// preflight asks, before moves are entered, what their hosts will ask again: QEMU,
// memory, the station bus, and time until the guest is heard. Each host is asked once,
// and what one move takes there the next one does not find.
type preflight struct {
	ask      func(host string) (instances.Capabilities, error)
	specs    map[string]vm.Spec
	servers  []string
	marginMs int
	fixedMs  func(guest string, at vm.Capabilities) int // of its stop, beside its pages
	timing   agent.Timing
	answers  map[string]answer
}

type answer struct {
	instances.Capabilities
	err error
}

func (b *Backend) newPreflight(ctx context.Context) *preflight {
	return &preflight{specs: b.Copies.Hypervisor.AllSpecs(), servers: b.Config.Current().Servers(), marginMs: b.Config.Current().Move.MarginMs, fixedMs: b.Moves.FixedMs, timing: b.Config.Current().Timing.Agent(), answers: map[string]answer{},
		ask: func(host string) (instances.Capabilities, error) {
			ctx, cancel := context.WithTimeout(ctx, b.Config.Current().Timing.Patience(instances.AskWait))
			defer cancel()
			return b.Copies.CapabilitiesOf(ctx, host)
		}}
}

func (p *preflight) of(host string) answer {
	if _, asked := p.answers[host]; !asked {
		can, err := p.ask(host)
		p.answers[host] = answer{can, err}
	}
	return p.answers[host]
}

// unanswered: the station bus would not hear the guest from that host, and not answer it.
type unanswered struct{ error }

// move of the guest to a host, as check; further moves there find what this one leaves.
func (p *preflight) move(g replicated.Guest, to string) (resumeLatencyMs int, err error) {
	resumeLatencyMs, err = p.check(g, to)
	if partner := (*unable)(nil); err == nil || errors.As(err, &partner) {
		there := p.answers[to]
		there.PromisedMiB += p.specs[g.Name].NeedMiB()
		p.answers[to] = there
	}
	return resumeLatencyMs, err
}

// check of a move to a host: how many ms of the guest's budget are kept until it is heard
// there, or why it would be refused.
func (p *preflight) check(g replicated.Guest, to string) (resumeLatencyMs int, err error) {
	if err := p.timing.CoversStop(g.BudgetMs); err != nil {
		return 0, err
	}
	spec, here, there := p.specs[g.Name], p.of(g.Owner), p.of(to)
	if there.err != nil {
		return 0, fmt.Errorf("host %s does not say what it can take: %w", to, there.err)
	}
	if here.err != nil {
		return 0, fmt.Errorf("host %s does not say what it runs: %w", g.Owner, here.err)
	}
	if err := here.CheckOutgoing(spec); err != nil {
		return 0, fmt.Errorf("host %s: %w", g.Owner, err)
	}
	version, err := here.Version(g.Name)
	if err != nil {
		return 0, fmt.Errorf("host %s: %w", g.Owner, err)
	}
	if err := there.CheckIncoming(spec, version, here.Tested); err != nil {
		return 0, fmt.Errorf("host %s: %w", to, err)
	}
	if err := instances.KeepsCPU(spec, here.Capabilities, there.Capabilities, p.commonCPU); err != nil {
		return 0, fmt.Errorf("host %s: %w", to, err)
	}
	if err := bridge.Refusal(here.Bridge, there.Bridge); err != nil {
		return 0, &unanswered{fmt.Errorf("host %s: %w", to, err)}
	}
	resumeLatencyMs = there.ResumeLatencyMs[g.Name]
	if err := gatewayapi.CheckResumeLatency(to, g.BudgetMs, p.marginMs, resumeLatencyMs); err != nil {
		return 0, err
	}
	if err := gatewayapi.CheckFixed(g.BudgetMs, p.marginMs, resumeLatencyMs, p.fixedMs(g.Name, there.Capabilities.Capabilities)); err != nil {
		return 0, err
	}
	if why := here.PartnersNotReady[g.Name]; why != "" { // last: an ENGINEER may pass --force
		return resumeLatencyMs, &unable{errors.New(why)}
	}
	return resumeLatencyMs, nil
}

// pause refuses to halt a guest unless its host hears that its partners are able to trip.
func (p *preflight) pause(g replicated.Guest) error {
	here := p.of(g.Owner)
	if here.err != nil {
		return fmt.Errorf("guest %s is not paused: its host %s does not answer: %w", g.Name, g.Owner, here.err)
	}
	if why := here.PartnersNotReady[g.Name]; why != "" {
		return refuse(replicated.PartnerDown, "guest %s is not paused: %s", g.Name, why)
	}
	return nil
}

// needMs of a guest's budget at a host, beside what its memory takes: what check refuses by.
func (p *preflight) needMs(guest string, there answer) int {
	return p.marginMs + there.ResumeLatencyMs[guest] + p.fixedMs(guest, there.Capabilities.Capabilities)
}

// commonCPU of the servers that answer.
func (p *preflight) commonCPU() string {
	var list []vm.CPUs
	for _, host := range p.servers {
		if can := p.of(host); can.err == nil {
			list = append(list, can.CPUs)
		}
	}
	return instances.CommonCPU(list)
}

// budgetText of a move, for whoever asks first.
func budgetText(budgetMs, resumeLatencyMs int) string {
	if resumeLatencyMs == 0 {
		return fmt.Sprintf("%d ms", budgetMs)
	}
	return fmt.Sprintf("%d ms, %d of them kept for its resume latency", budgetMs, resumeLatencyMs)
}
