package policy

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// backlogged returns the state of a link whose queue takes backlog to send.
func backlogged(pass uint32, backlog time.Duration) LinkState {
	return LinkState{Pass: pass, Now: time.Duration(pass) * 200 * ms, QueuedBytes: int64(backlog / ms * 10_000),
		Ratio: 1, LinkBytesPerS: 10e6, Interval: 200 * ms}
}

// holdCase is a page that arrives while the link has the given backlog, and whether the policy should postpone it.
type holdCase struct {
	name    string
	page    Page
	backlog time.Duration
	hold    bool
}

func checkHolds(t *testing.T, name string, cases []holdCase) {
	t.Helper()
	for _, c := range cases {
		if got := newPolicy(t, name).Hold(c.page, backlogged(c.page.LastPass, c.backlog)); got != c.hold {
			t.Errorf("%s: Hold() = %v; want %v", c.name, got, c.hold)
		}
	}
}

func TestBumplessHoldsRewrittenPages(t *testing.T) {
	writing := Page{}.Touch(1, 0).Touch(1, 0) // the guest is known to be writing there
	checkHolds(t, "bumpless", []holdCase{
		{"the bulk", dirtied(), time.Second, false},
		{"once, busy link", dirtied(5), 150 * ms, true},
		{"once, idle link", dirtied(5), 50 * ms, true},
		{"always, idle link", dirtied(2, 3, 4, 5), 50 * ms, true},
		{"in the first pass, busy link", writing, 150 * ms, true},
		{"in the first pass, idle link", writing, 50 * ms, false},
	})
}

func TestBumplessReleasesQuietPages(t *testing.T) {
	for _, c := range []struct {
		name    string
		page    Page // passes come every 200 ms, and the last was 200 ms ago
		release bool
	}{
		{"once", dirtied(5), true},
		{"every second pass", dirtied(3, 5, 7, 9), true},
		{"in every pass", dirtied(2, 3, 4, 5), false},
	} {
		p := newPolicy(t, "bumpless")
		if got := p.Release(c.page, backlogged(c.page.LastPass+1, 0)); got != c.release {
			t.Errorf("written %s: Release() = %v; want %v", c.name, got, c.release)
		}
	}
}

// Noise in the estimated downtime must neither make the policy refuse a move that is converging nor keep a hopeless
// move going.
func TestBumplessIgnoresNoise(t *testing.T) {
	noisy := func(fallPerS int) (list []int) {
		for i := range 60 {
			list = append(list, 1500-i*fallPerS/10+30*(i*7%5-2)) // the noise is at most 60 ms
		}
		return list
	}
	if d, pass := after(t, "bumpless", noisy(300), nil); d.Verdict != Switch {
		t.Errorf("an estimate that falls by 0.3 of the time: verdict %d in pass %d; want Switch", d.Verdict, pass)
	}
	if d, pass := after(t, "bumpless", noisy(0), nil); d.Verdict != Refuse || pass > 12 {
		t.Errorf("an estimate that does not fall: verdict %d in pass %d; want Refuse in the 12th at the latest",
			d.Verdict, pass)
	}
}

// A move whose estimated downtime falls too slowly must be refused early. One move was refused only after 3.3 s,
// because its estimate kept falling by an eighth of the elapsed time, with occasional dips.
func TestBumplessRefusesSlowProgress(t *testing.T) {
	var slow []int
	for i := range 60 {
		slow = append(slow, 680-12*i-15*(i%4))
	}
	if d, pass := after(t, "bumpless", slow, nil); d.Verdict != Refuse || pass > 16 {
		t.Errorf("verdict %d in pass %d; want Refuse in the 16th at the latest", d.Verdict, pass)
	}
}

// On a busy link, each pass over guest memory can take 0.7 s. The policy must refuse a hopeless move before it starts
// another such pass, not after it.
func TestBumplessRefusesBeforeLongPass(t *testing.T) {
	const first = 1900 * ms
	var list []int
	var at time.Duration
	for i := range 20 {
		list = append(list, 1300-100*i)
	}
	d, _ := after(t, "bumpless", list, func(s *Situation) {
		s.Now, s.FirstPass = first+7*(s.Now-bulkTime), first
		at = s.Now
	})
	if d.Verdict != Refuse || at > 2*first {
		t.Errorf("verdict %d at %v, the first pass took %v; want Refuse within twice that", d.Verdict, at, first)
	}
}

func TestBumplessRefusesInTime(t *testing.T) {
	const first = 2 * time.Second
	begun := func(s *Situation) {
		s.Now += first - bulkTime
		s.FirstPass = first
	}
	for _, c := range []struct {
		name    string
		fall    int // ms in each 100 ms
		verdict Verdict
	}{
		{"by a quarter of the time", 25, Refuse},
		{"by half of the time", 50, Switch},
	} {
		var list []int
		for i := range 60 {
			list = append(list, max(30, 1300-c.fall*i))
		}
		d, pass := after(t, "bumpless", list, begun)
		if d.Verdict != c.verdict || c.verdict == Refuse && pass > 20 {
			t.Errorf("an estimate of 1300 ms that falls %s: verdict %d in pass %d, of 100 ms each; want %d", c.name,
				d.Verdict, pass, c.verdict)
		}
	}
}

// A move must not be refused just because the destination was recently slow to process pages. That delay is measured
// from the destination's last answer to a PING, so it may already be over. A move whose destination had been slow only
// while memory was first sent was once refused for that reason.
func TestBumplessWaitsOutLag(t *testing.T) {
	behind := func(passes int) func(*Situation) {
		return func(s *Situation) {
			s.FirstPass = 10 * ms // all had been sent by then
			if int(s.Pass) <= passes {
				s.Lag = 1500 * ms
			}
		}
	}
	if d, pass := after(t, "bumpless", repeat(20, 30), behind(4)); d.Verdict != Switch || pass != 5 {
		t.Errorf("destination catches up after four passes: verdict %d in pass %d (%s); want Switch in the fifth",
			d.Verdict, pass, d.Reason)
	}
	d, _ := after(t, "bumpless", repeat(20, 30), behind(20))
	want := "a destination that keeps up (it is 1500 ms behind: is its host busy, or a LAN down?), " +
		"or a budget of 1580 ms"
	if d.Verdict != Refuse || !strings.Contains(d.Reason, want) {
		t.Errorf("destination never catches up: verdict %d (%s); want Refuse, and %q", d.Verdict, d.Reason, want)
	}
}

// The policy must not stop the guest while a burst of writes is raising the estimated downtime towards the limit. In
// one move, such a burst continued until the stop, so the move missed its deadline and was rolled back.
func TestBumplessWaitsOutBurst(t *testing.T) {
	for _, c := range []struct {
		name string
		list []int
		pass int // pass in which the policy decides Switch
	}{
		{"falls, leaps to near the limit, and falls", []int{450, 350, 260, 160, 240, 190, 150, 150, 150}, 8},
		{"falls, and leaps to what is far below it", []int{450, 350, 260, 100, 150, 100}, 5},
		{"falls to near it, and stays", []int{450, 350, 280, 240, 240, 240}, 5},
	} {
		d, pass := after(t, "bumpless", c.list, nil)
		if d.Verdict != Switch || pass != c.pass {
			t.Errorf("%s: verdict %d in pass %d; want Switch in pass %d", c.name, d.Verdict, pass, c.pass)
		}
	}
}

// A move must not be refused if its estimated downtime was recently within the limit. One move was refused during a
// burst of writes, although its estimate had been within the limit 50 ms earlier.
func TestBumplessRemembersRecentFit(t *testing.T) {
	list := append([]int{450, 330, 240}, repeat(20, 330)...)
	if d, pass := after(t, "bumpless", list, nil); d.Verdict != Refuse || pass != 3+historyLength {
		t.Errorf("verdict %d in pass %d; want Refuse %d passes after the third", d.Verdict, pass, historyLength)
	}
	if d, pass := after(t, "bumpless", append(list[:6:6], 240, 240), nil); d.Verdict != Switch {
		t.Errorf("verdict %d in pass %d; want Switch once the estimate is within the limit again", d.Verdict, pass)
	}
}

// If the estimated downtime oscillates around the limit, the policy must stop the guest soon. Such a move once ran
// until it timed out: the policy kept waiting because the estimate often fell, and never refused because it was
// sometimes within the limit.
func TestBumplessEndsOscillation(t *testing.T) {
	for name, list := range map[string][]int{
		"within the limit every other time": slices.Repeat([]int{400, 240}, 30),
		"within it every third time":        slices.Repeat([]int{305, 255, 205}, 30),
	} {
		if d, pass := after(t, "bumpless", list, nil); d.Verdict != Switch || pass > 15 {
			t.Errorf("%s: verdict %d in pass %d; want Switch soon", name, d.Verdict, pass)
		}
	}
}

// If the guest rewrites the same pages all the time, the estimated downtime cannot fall below the time needed to send
// those pages once. The policy must stop the guest at that point instead of waiting longer.
func TestBumplessStopsAtFloor(t *testing.T) {
	list := []int{240, 200, 160, 115, 75, 30}
	for _, c := range []struct {
		name      string
		arrivedMs int // link time for the pages that each pass delivers
		verdict   Verdict
		pass      int
	}{
		{"next to nothing", 5, Switch, 6},
		{"60 ms", 60, Switch, 5}, // the fixed overhead adds 25 ms
		{"more than waits, which is more than a third of the limit until then", 180, Switch, 5},
	} {
		d, pass := after(t, "bumpless", list, func(s *Situation) { s.ArrivedBytes = int64(c.arrivedMs) * 12_500 })
		if d.Verdict != c.verdict || pass != c.pass {
			t.Errorf("%s: verdict %d in pass %d; want %d in pass %d", c.name, d.Verdict, pass, c.verdict, c.pass)
		}
	}
}
