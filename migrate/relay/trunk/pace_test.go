package trunk

import "testing"

func TestPacerAllowed(t *testing.T) {
	for _, c := range []struct{ others, want float64 }{{0, 80}, {10, 80}, {40, 50}, {200, 1}} {
		if got := (&pacer{rate: 100, reserve: 20, others: c.others}).allowed(); got != c.want {
			t.Errorf("with %v of others allowed() = %v; want %v", c.others, got, c.want)
		}
	}
}
