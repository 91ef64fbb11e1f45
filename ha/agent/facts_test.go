package agent

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// Package plan and replicated.Apply each have their own rules for where a guest may go. If they disagree, the leader
// either repeats a refused proposal forever or fails to move a guest that could move.
func TestPlanAgreesWithApply(t *testing.T) {
	possible, not := 0, 0
	for seed := range uint64(300) {
		l := site(t)
		l.state.Config.KeepApart = seed%2 == 0
		wander(l, rand.New(rand.NewPCG(seed, 1)))
		f := leading(t, l, "a", "b", "c").agent.Facts(2 * s)
		for _, planned := range f.Guests {
			g, choice := l.state.Guests[planned.Name], plan.Choose(f, planned)
			for _, candidate := range choice.Candidates {
				host := candidate.Host
				blockers := slices.DeleteFunc(slices.Concat(choice.Blockers, candidate.Blockers),
					func(r plan.Reason) bool { return r.Name == "refused" || r.Name == "cancelled" || r.Name == "back-off" })
				c := replicated.Command{
					By:     asHost("w"),
					Assign: &replicated.Assign{Guest: g.Name, To: host, Epoch: g.Epoch, BesidePartner: true},
				}
				if len(g.MayRun) > 0 {
					c = replicated.Command{
						By: asHost("w"),
						BeginMove: &replicated.BeginMove{ID: replicated.MoveID(g.Name, g.Epoch+1), Guest: g.Name,
							To: host, Epoch: g.Epoch, Cause: plan.CauseDrain},
					}
				}
				state := l.state.Clone() // Choose answers where the guest would go if its host were drained
				if owner, known := state.Hosts[g.Owner]; known {
					owner.Service = plan.Draining
					state.Hosts[g.Owner] = owner
				}
				r := replicated.Check(state, c)
				same := func(b plan.Reason) bool { return b.Name == string(r.Code) }
				if r.OK() != (len(blockers) == 0) || !r.OK() && !slices.ContainsFunc(blockers, same) {
					t.Fatalf("seed %d, guest %s to %s: Apply returns %q, but plan has the blockers %+v",
						seed, g.Name, host, r.Text, blockers)
				}
				if r.OK() {
					possible++
				} else {
					not++
				}
			}
		}
	}
	if possible < 100 || not < 100 {
		t.Errorf("%d placements were allowed and %d refused; want at least 100 of each", possible, not)
	}
}

// wander applies random commands of all kinds, most of which are valid.
func wander(l *log, r *rand.Rand) {
	for range 4 + r.IntN(20) {
		guest, host := sortedKeys(l.state.Guests)[r.IntN(3)], sortedKeys(l.state.Hosts)[r.IntN(4)]
		g := l.state.Guests[guest]
		switch r.IntN(13) {
		case 10: // redefine the guest with a host device, another memory size or another hypervisor
			spec := g.GuestSpec
			if r.IntN(4) == 0 {
				spec.Hypervisor = "xen"
			}
			spec.HostDevice, spec.MemoryMiB = r.IntN(3) == 0, 1024*(1+r.IntN(3))
			l.try(operator, replicated.Command{SetConfig: l.defining(spec, fmt.Sprint(l.state.Index))})
		case 11:
			l.try(operator, replicated.Command{
				SetPower: &replicated.SetPower{Guest: guest, To: replicated.PowerRestart},
			})
		case 12: // restart the guest on its host
			l.try(asHost(g.Owner), replicated.Command{
				Assign: &replicated.Assign{Guest: guest, To: g.Owner, Epoch: g.Epoch},
			})
		case 9:
			state := []plan.HealthState{plan.OK, plan.Degraded, plan.Failing, plan.Unknown}[r.IntN(4)]
			l.try(asHost(host), replicated.Command{
				ReportHealth: &replicated.ReportHealth{Host: host, Health: plan.Health{State: state}},
			})
		case 0, 1, 2:
			l.try(asHost("w"), replicated.Command{Assign: &replicated.Assign{Guest: guest, To: host, Epoch: g.Epoch}})
		case 3, 4:
			l.try(engineer, replicated.Command{
				BeginMove: &replicated.BeginMove{ID: replicated.MoveID(guest, g.Epoch+1), Guest: guest, To: host,
					Epoch: g.Epoch},
				Force: true,
			})
		case 5:
			outcome := []plan.Outcome{plan.Moved, plan.Moved, plan.RolledBack,
				plan.Refused}[r.IntN(4)]
			if m, moving := l.state.Moves[guest]; moving {
				l.try(asHost(m.From), replicated.Command{
					FinishMove: &replicated.FinishMove{ID: m.ID, Outcome: outcome, Reason: "test"},
				})
			}
		case 6:
			l.try(operator, replicated.Command{
				SetMaintenance: &replicated.SetMaintenance{Host: host, On: r.IntN(2) == 0},
			})
		case 7:
			to := []replicated.Power{replicated.PowerOff, replicated.PowerOn, replicated.PowerOn}[r.IntN(3)]
			l.try(operator, replicated.Command{SetPower: &replicated.SetPower{Guest: guest, To: to}})
		case 8:
			l.try(asHost(host), replicated.Command{
				ReportStopped: &replicated.ReportStopped{Host: host, Guest: guest, Epoch: g.Epoch},
			})
		}
	}
}
