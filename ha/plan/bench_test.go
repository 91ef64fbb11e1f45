package plan

import (
	"fmt"
	"testing"
	"time"
)

// large returns a site with 50 hosts and 1000 guests, a quarter of which are in pairs.
func large() Facts {
	f := Facts{Now: 10 * time.Hour, LeaderFor: 9 * time.Hour}
	for i := range 50 {
		h := Host{
			Name:      fmt.Sprintf("h%02d", i),
			Server:    true,
			Service:   InService,
			Contact:   true,
			MemoryMiB: 64 << 10,
			Health:    Health{State: OK},
			WellFor:   time.Hour,
			LoadKnown: true,
		}
		h.Load = HostLoad{
			Capacity: Load{CPUs: 64, MbitPerSec: 1e4},
			All:      Load{CPUs: 20 + float64(i%7)*5},
			Guests:   map[string]Load{},
		}
		f.Hosts = append(f.Hosts, h)
	}
	for i := range 1000 {
		g := running(fmt.Sprintf("g%03d", i), f.Hosts[i%50].Name, "")
		if i%4 == 0 {
			g.Group = fmt.Sprintf("p%d", i/8)
		}
		g.Load = Load{CPUs: float64(i%5) / 2}
		f.Hosts[i%50].Load.Guests[g.Name] = g.Load
		f.Guests = append(f.Guests, g)
	}
	return f
}

// This is the worst case for Next. Nothing is urgent, so it evaluates every guest against every host.
func BenchmarkNextOf1000GuestsOn50Hosts(b *testing.B) {
	f := large()
	for b.Loop() {
		Next(f)
	}
	if per := b.Elapsed() / time.Duration(b.N); per > 100*time.Millisecond {
		b.Errorf("%v for one decision; want less than 100 ms", per)
	}
}

// This benchmark also includes formatting all explanations.
func BenchmarkAdviceFor1000GuestsOn50Hosts(b *testing.B) {
	f := large()
	f.Hosts[7].Health.State = Failing
	for b.Loop() {
		AdviceFor(f)
	}
}
