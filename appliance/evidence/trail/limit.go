package trail

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// Source is the party that is charged for an entry. The zero Source stands for all callers without a name.
type Source struct {
	// Name must be authenticated, because each name has its own allowances.
	Name string
	// Trusted exempts the source's successful actions from the allowance. Set it for a source that equals root.
	Trusted bool
	// Routine is set for an action that comes in bursts, such as a keystroke. Already its first repeat is counted.
	Routine bool
}

// Two limits apply to each source. Identical events are counted after the first freeRepeats in a repeatWindow. Entries
// use up an allowance of bytes, and beyond the allowance similar events are counted too. A source never affects the
// entries of another source, and the first event of each action, result and object is always written.
const (
	freeRepeats  = 10
	repeatWindow = time.Minute

	allowanceBytes = 1 << 20
	bytesPerDay    = 256 << 10
	// maxVariants is the number of objects that are distinguished for one action, beyond the allowance.
	maxVariants = 64
	// Beyond the allowance, events are counted until the source has earned back its debt, within these bounds.
	shortestDebtWindow = 10 * time.Minute
	longestDebtWindow  = day

	day = 24 * time.Hour
	// sealBytes is what the number and the two hashes add to an entry.
	sealBytes = 160
)

// account names an allowance. Refusals and changes have their own, so that cheap requests cannot use them up.
type account struct {
	source      string
	bad, change bool
}

// balance is the rest of an allowance. It is negative for a source in debt.
type balance struct {
	bytes float64
	at    time.Time
}

func (b balance) asOf(now time.Time) float64 {
	if b.at.IsZero() {
		return allowanceBytes
	}
	return min(allowanceBytes, b.bytes+bytesPerDay*float64(now.Sub(b.at))/float64(day))
}

// kind is a set of events that are counted together. For identical events, action is empty.
type kind struct {
	account
	action  string
	result  Result
	variant string
}

func (k kind) anyVariant() kind {
	k.variant = ""
	return k
}

// tally counts the events of one kind until a deadline.
type tally struct {
	free    int   // further events that are written one by one
	counted Entry // its Count is 0 until an event is counted
	trusted bool
	until   time.Time
}

// limiter decides which events are written and which are counted. It does no I/O.
type limiter struct {
	balances map[account]balance
	tallies  map[kind]*tally
	variants map[kind]int         // number of tallies, by anyVariant
	flooded  map[string]time.Time // when each source was last beyond its allowance
}

func newLimiter() limiter {
	return limiter{map[account]balance{}, map[kind]*tally{}, map[kind]int{}, map[string]time.Time{}}
}

// admit returns the entry to write for e, or false if it has counted e. If scarce is true, no source has an allowance.
func (l limiter) admit(e Entry, s Source, scarce bool, now time.Time) (Entry, bool) {
	a, trusted := account{s.Name, e.Result.Bad(), e.Category == Configuration}, s.Trusted && !e.Result.Bad()
	same := e
	same.TimeMs, same.Origin, same.Count = 0, e.address(), 0
	k := kind{account: a, variant: hashOf(same.encode())}
	fresh := tally{free: freeRepeats, trusted: trusted, until: now.Add(repeatWindow)}
	if s.Routine {
		fresh.free = 1
	}
	if left := l.balances[a].asOf(now); !trusted && (left <= 0 || scarce) {
		if left <= 0 {
			l.flooded[s.Name] = now
		}
		e, k = e.abridged(), l.similar(e, a)
		repaid := time.Duration(min(-left/bytesPerDay, 1) * float64(longestDebtWindow))
		fresh.free, fresh.until = 1, now.Add(max(repaid, shortestDebtWindow))
	}
	t := l.tallies[k]
	if t == nil {
		t, l.tallies[k] = &fresh, &fresh
		l.variants[k.anyVariant()]++
	}
	if t.free == 0 {
		e.Count, e.SinceMs = t.counted.Count+max(e.Count, 1), cmp.Or(t.counted.SinceMs, e.TimeMs)
		t.counted = e
		return e, false
	}
	t.free--
	l.charge(a, t, e, now)
	return e, true
}

// similar returns the kind of an event beyond the allowance. A refused request can name any object, so only successful
// requests are distinguished by their object.
func (l limiter) similar(e Entry, a account) kind {
	k := kind{account: a, action: e.Action, result: e.Result, variant: e.User}
	switch {
	case e.User == "":
		k.variant = e.address()
	case len(e.Changes) > 0:
		k.variant += " " + e.Changes[0].Field
	case !a.bad:
		k.variant += " " + e.Details["guest"] + " " + e.Details["host"] + " " + e.Details["dry_run"]
	}
	if l.tallies[k] == nil && l.variants[k.anyVariant()] >= maxVariants {
		return k.anyVariant()
	}
	return k
}

// abridged returns e without long texts.
func (e Entry) abridged() Entry {
	const longest = 64
	e.Abridged, e.Error, e.Details = true, clip(e.Error, longest), maps.Clone(e.Details)
	maps.DeleteFunc(e.Details, func(_, value string) bool { return len(value) > longest })
	return e
}

func (l limiter) charge(a account, t *tally, e Entry, now time.Time) {
	if !t.trusted {
		l.balances[a] = balance{l.balances[a].asOf(now) - float64(len(e.encode())+sealBytes), now}
	}
}

// expire ends the tallies whose deadline has passed, or all of them, and returns the entries with their counts.
func (l limiter) expire(now time.Time, all bool) (counts []Entry) {
	for k, t := range l.tallies {
		if !all && now.Before(t.until) {
			continue
		}
		if t.counted.Count > 0 {
			counts = append(counts, t.counted)
			l.charge(k.account, t, t.counted, now)
		}
		delete(l.tallies, k)
		l.variants[k.anyVariant()]--
	}
	maps.DeleteFunc(l.variants, func(_ kind, n int) bool { return n == 0 })
	maps.DeleteFunc(l.balances, func(_ account, b balance) bool { return b.asOf(now) >= allowanceBytes })
	maps.DeleteFunc(l.flooded, func(_ string, at time.Time) bool { return now.Sub(at) > repeatWindow })
	slices.SortFunc(counts, func(a, b Entry) int { return cmp.Compare(a.TimeMs, b.TimeMs) })
	return counts
}
