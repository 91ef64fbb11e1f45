package bandwidth

import (
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"time"
)

// step lets move i take its part, as its pacer does after a measurement.
func step(moves []claim, i int) {
	part, _, _ := moves[i].divide("lan", slices.Delete(slices.Clone(moves), i, i+1))
	moves[i].Parts = map[string]float64{"lan": part}
}

func TestMovesDivideALAN(t *testing.T) {
	for name, c := range map[string]struct {
		moves []claim
		want  []float64
	}{
		"alone":              {[]claim{{Name: "a"}}, []float64{1}},
		"two copies":         {[]claim{{Name: "a", Busy: true}, {Name: "b", Busy: true}}, []float64{0.5, 0.5}},
		"a copy, a standby":  {[]claim{{Name: "a"}, {Name: "b", Busy: true}}, []float64{0.06, 0.94}},
		"a copy and a stop":  {[]claim{{Name: "a", Busy: true}, {Name: "b", Asked: 5}}, []float64{0.03, 0.97}},
		"two want to finish": {[]claim{{Name: "a", Asked: 6, Busy: true}, {Name: "b", Asked: 5}}, []float64{0.03, 0.97}},
	} {
		for n := range 3 * len(c.moves) {
			step(c.moves, n%len(c.moves))
		}
		for i, m := range c.moves {
			if math.Abs(m.Parts["lan"]-c.want[i]) > 0.01 {
				t.Errorf("%s: move %s holds %.3f; want %.2f", name, m.Name, m.Parts["lan"], c.want[i])
			}
		}
	}
}

func TestPartsNeverExceedTheLAN(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	moves := []claim{{Name: "a"}, {Name: "b"}, {Name: "c"}, {Name: "d"}}
	for n := range 10_000 {
		i := random.IntN(len(moves))
		if moves[i].Busy = random.IntN(2) == 0; random.IntN(20) == 0 {
			moves[i].Asked = time.Duration(random.IntN(2) * n)
		}
		step(moves, i)
		sum := 0.0
		for _, m := range moves {
			sum += m.Parts["lan"]
		}
		if sum > 1+1e-9 {
			t.Fatalf("step %d: the moves hold %.3f of the LAN: %+v", n, sum, moves)
		}
	}
}

func TestOnlyCurrentClaimsCount(t *testing.T) {
	dir, now := t.TempDir(), time.Hour
	for name, age := range map[string]time.Duration{"own": 0, "live": claimLasts / 2, "hung": claimLasts, "dead": time.Hour} {
		Peers{dir, name}.publish(claim{Name: name, At: now - age})
	}
	if got := (Peers{dir, "own"}).others(now); len(got) != 1 || got[0].Name != "live" {
		t.Errorf("others() = %+v; want only the claim of live", got)
	}
	if _, err := os.Stat(Peers{dir, "dead"}.path()); err == nil {
		t.Error("the claim of a dead move is still there")
	}
}
