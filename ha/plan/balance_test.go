package plan

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

// unbalanced returns a site whose guests have random sizes and loads. place selects the host of each guest.
func unbalanced(seed uint64, hosts, guests int, place func(r *rand.Rand, guest int) (host int)) Facts {
	r := rand.New(rand.NewPCG(seed, 3))
	f := Facts{Now: 100 * time.Hour, LeaderFor: 99 * time.Hour}
	for i := range hosts {
		f.Hosts = append(f.Hosts, Host{Name: fmt.Sprintf("h%d", i), Server: true, Service: InService, Contact: true,
			MemoryMiB: 32 << 10,
			Health:    Health{State: OK}, WellFor: time.Hour, LoadKnown: true,
			Load: HostLoad{Capacity: Load{CPUs: 16}, Guests: map[string]Load{}}})
	}
	for i := range guests {
		g := running(fmt.Sprintf("g%02d", i), f.Hosts[place(r, i)].Name, "")
		g.MemoryMiB, g.Load.CPUs = 1024*(1+r.IntN(4)), 2*r.Float64()
		f.Guests = append(f.Guests, g)
		h := f.host(g.Owner)
		h.Load.All.CPUs += g.Load.CPUs
		h.Load.Guests[g.Name] = g.Load
	}
	return f
}

func (f *Facts) shift(guest, to string) {
	g := f.guest(guest)
	from := g.Owner
	f.host(from).Load.All.CPUs -= g.Load.CPUs
	f.host(to).Load.All.CPUs += g.Load.CPUs
	g.Owner, g.On, g.LastMove = to, []string{to}, fmt.Sprintf("%s-%d", guest, len(f.Past))
	f.Past = append(f.Past, Move{
		ID:      g.LastMove,
		Guest:   guest,
		From:    from,
		To:      to,
		Outcome: Moved,
		Cause:   CauseSpread,
		Ended:   f.Now,
		EndSeen: true,
	})
	f.Now += time.Hour
}

// shares returns the memory and CPU utilization of each host.
func (f *Facts) shares() (memory, cpus []float64) {
	s := newSite(f)
	for i := range f.Hosts {
		h := s.places[f.Hosts[i].Name]
		used, _ := h.inUse(Load{})
		memory, cpus = append(memory, h.memoryShare(0)), append(cpus, used)
	}
	return memory, cpus
}

// deviation returns the summed standard deviations of the hosts' memory and CPU utilization. This is the part of hbal's
// cluster score that applies here (Ganeti manual, hbal(1), "CLUSTER SCORE").
func (f *Facts) deviation() float64 {
	memory, cpus := f.shares()
	_, a := spreadOf(memory)
	_, b := spreadOf(cpus)
	return a + b
}

// imbalance returns the metric of Proxmox VE 9.2, the coefficient of variation of the hosts' loads, scaled from 0 to 1.
// A host's load is the mean of its memory and CPU utilization.
func (f *Facts) imbalance() float64 {
	memory, cpus := f.shares()
	for i := range memory {
		memory[i] = (memory[i] + cpus[i]) / 2
	}
	mean, deviation := spreadOf(memory)
	return deviation / mean / math.Sqrt(float64(len(memory)-1))
}

func spreadOf(list []float64) (mean, deviation float64) {
	for _, x := range list {
		mean += x / float64(len(list))
	}
	for _, x := range list {
		deviation += (x - mean) * (x - mean) / float64(len(list))
	}
	return mean, math.Sqrt(deviation)
}

// greedy repeatedly makes the move that lowers the imbalance score most, until the callback goesOn returns false.
func greedy(f *Facts, score func(*Facts) float64, goesOn func(now, next float64) bool) (moves int) {
	for {
		now, best, guest, to := score(f), math.Inf(1), "", ""
		for _, g := range slices.Clone(f.Guests) {
			for i := range f.Hosts {
				if f.Hosts[i].Name == g.Owner {
					continue
				}
				trial := *f
				trial.Guests, trial.Hosts = slices.Clone(f.Guests), slices.Clone(f.Hosts)
				trial.shift(g.Name, f.Hosts[i].Name)
				if s := score(&trial); s < best {
					best, guest, to = s, g.Name, f.Hosts[i].Name
				}
			}
		}
		if !goesOn(now, best) {
			return moves
		}
		f.shift(guest, to)
		moves++
	}
}

// balancers lists the load balancers to compare, each with its default settings.
var balancers = []struct {
	name string
	run  func(*Facts) (moves int)
}{
	{"none", func(*Facts) int { return 0 }},
	{"Bumpless", func(f *Facts) (moves int) {
		for list := Next(*f); len(list) == 1 &&
			(list[0].Situation == Spread || list[0].Situation == Relieve); list = Next(*f) {
			f.shift(list[0].Guest, list[0].To)
			moves++
		}
		return moves
	}},
	{"hbal", func(f *Facts) int { // --min-gain 0.01
		return greedy(f, (*Facts).deviation, func(now, next float64) bool { return now-next >= 0.01 })
	}},
	{"Proxmox VE", func(f *Facts) int { // ha-auto-rebalance-threshold 30 %, -margin 10 %
		return greedy(f, (*Facts).imbalance, func(now, next float64) bool { return now > 0.3 && next <= 0.9*now })
	}},
}

// Bumpless needs fewer moves than other open-source balancers for nearly the same balance. The test logs a comparison.
func TestSpreadVersusOtherBalancers(t *testing.T) {
	const seeds = 5
	for _, c := range []struct {
		name          string
		hosts, guests int
		place         func(*rand.Rand, int) int
	}{
		{"guests that were started without a plan", 5, 30, func(r *rand.Rand, _ int) int {
			return min(r.IntN(5), r.IntN(5))
		}},
		{"one of 3 servers is empty", 3, 12, func(_ *rand.Rand, i int) int { return i % 2 }},
		{"all guests on one of 3 servers", 3, 8, func(*rand.Rand, int) int { return 0 }},
	} {
		left, moves := map[string]float64{}, map[string]float64{}
		var table strings.Builder
		for _, b := range balancers {
			imbalance := 0.0
			for seed := range uint64(seeds) {
				f := unbalanced(seed, c.hosts, c.guests, c.place)
				moves[b.name] += float64(b.run(&f)) / seeds
				left[b.name] += f.deviation() / seeds
				imbalance += f.imbalance() / seeds
			}
			fmt.Fprintf(&table, "\n%-10s  %.2f  %3.0f %%  %.1f", b.name, left[b.name], 100*imbalance, moves[b.name])
		}
		t.Logf("%s: deviation, imbalance, moves%s", c.name, &table)
		if left["Bumpless"] > left["none"]/2 || moves["Bumpless"] > moves["hbal"] {
			t.Errorf("%s: %.1f moves bring the deviation from %.2f to %.2f; want half, in no more moves than hbal",
				c.name, moves["Bumpless"], left["none"], left["Bumpless"])
		}
	}
}
