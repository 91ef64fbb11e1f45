package trail

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
)

// Limits of a Page and of a Report.
const (
	maxPageBytes = 1 << 20
	maxProblems  = 20
)

// ActionMissing is the action of an entry which states that a trail has lost entries. Verify reports its Error.
const ActionMissing = "audit/missing"

// Page is a part of the entries that match a filter.
type Page struct {
	// Entries are sorted from the newest to the oldest.
	Entries []Entry `json:"entries,omitempty"`
	// Before continues the search. It is 0 if there are no more entries.
	Before uint64 `json:"before,omitempty"`
}

// Report is the result of verifying a trail.
type Report struct {
	// First is the number of the oldest entry on disk, and FirstMs its time. Last is the newest entry on disk.
	First   uint64 `json:"first"`
	FirstMs int64  `json:"first_ms"`
	Last    Head   `json:"last"`
	// Problems is empty if the chain is intact.
	Problems []string `json:"problems,omitempty"`
}

// lock admits one search at a time, so that searches take at most one CPU, and no file expires meanwhile.
func (t *Trail) lock(ctx context.Context) (unlock func(), err error) {
	select {
	case t.reading <- struct{}{}:
		return func() { <-t.reading }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// unwritten returns the entries that are not on disk yet, and the newest entry that is.
func (t *Trail) unwritten() ([]Line, Head) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.pending), t.stored
}

// counting returns the counts that have not ended yet and that match f.
func (t *Trail) counting(f Filter) (list []Entry) {
	const limit = 1000
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, c := range t.limiter.tallies {
		if c.counted.Count > 0 && f.matches(c.counted) && len(list) < limit {
			list = append(list, c.counted)
		}
	}
	return list
}

// Search returns the newest entries that match f and have a number below endSeq. It returns at most limit entries,
// unless limit is 0. If endSeq is 0, it starts at the newest entry, and adds the repeats that are still being counted.
func (t *Trail) Search(ctx context.Context, f Filter, endSeq uint64, limit int) (p Page, err error) {
	unlock, err := t.lock(ctx)
	if err != nil {
		return p, err
	}
	defer unlock()
	if endSeq == 0 {
		p.Entries, endSeq = t.counting(f), ^uint64(0)
	}
	found, size := 0, 0
	collect := func(lines []Line) {
		for _, l := range slices.Backward(lines) {
			if p.Before == 0 && l.Number < endSeq && f.matches(l.Entry) {
				p.Entries, found, size = append(p.Entries, l.Entry), found+1, size+len(l.Text)
				if found == limit || size > maxPageBytes {
					p.Before = l.Number
				}
			}
		}
	}
	pending, _ := t.unwritten()
	if collect(pending); len(pending) > 0 {
		endSeq = min(endSeq, pending[0].Number)
	}
	list, _, _ := listFiles(t.files.dir) // Verify reports files that cannot be read
	for i := len(list) - 1; i >= 0 && p.Before == 0 && ctx.Err() == nil; i-- {
		if list[i].first < endSeq {
			lines, _, _ := list[i].read() // as above
			collect(lines)
		}
	}
	return p, ctx.Err()
}

// Verify reads the whole trail, and checks each entry's hash, number and link to its predecessor.
func (t *Trail) Verify(ctx context.Context) (r Report, err error) {
	unlock, err := t.lock(ctx)
	if err != nil {
		return r, err
	}
	defer unlock()
	problem := func(format string, args ...any) {
		if len(r.Problems) < maxProblems {
			r.Problems = append(r.Problems, fmt.Sprintf(format, args...))
		}
	}
	kept := uint64(1)
	noteExpiry := func(l Line) {
		if l.Action == actionExpire {
			n, _ := strconv.ParseUint(l.Details[keptFrom], 10, 64) // an invalid number excuses no deletion
			kept = max(kept, n)
		}
	}
	pending, stored := t.unwritten()
	for _, l := range pending {
		noteExpiry(l)
	}
	list, _, err := listFiles(t.files.dir)
	if err != nil {
		problem("the trail cannot be read: %v", err)
	}
	for _, f := range list {
		if ctx.Err() != nil {
			return r, ctx.Err()
		}
		lines, invalid, err := f.read()
		if err != nil {
			problem("a file cannot be read: %v", err)
		} else if invalid > 0 {
			problem("file %s has altered lines: %d", filepath.Base(f.path), invalid)
		}
		for _, l := range lines {
			switch {
			case r.First == 0:
				r.First, r.FirstMs = l.Number, l.TimeMs
			case l.Number > r.Last.Number+1:
				problem("entries %d to %d are missing", r.Last.Number+1, l.Number-1)
			case l.Number <= r.Last.Number || l.Previous != r.Last.Hash:
				problem("entry %d does not continue entry %d", l.Number, r.Last.Number)
			}
			if l.Number == stored.Number && l.Hash != stored.Hash {
				problem("entry %d or an earlier entry was rewritten", l.Number)
			}
			if l.Action == ActionMissing {
				problem("%s (see entry %d)", l.Error, l.Number)
			}
			noteExpiry(l)
			r.Last = l.head()
		}
	}
	if r.First > kept && !t.ring {
		problem("entries %d to %d are missing", kept, r.First-1)
	}
	if r.Last.Number < stored.Number {
		problem("entries %d to %d are missing", r.Last.Number+1, stored.Number)
	}
	return r, nil
}

// ReadAfter returns the next entries in dir that have a number above seq. It returns those from one file.
func ReadAfter(dir string, seq uint64) ([]Line, error) {
	list, _, err := listFiles(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for i, f := range list {
		if i+1 < len(list) && list[i+1].first <= seq+1 {
			continue
		}
		lines, _, err := f.read()
		if lines = above(lines, seq); len(lines) > 0 || err != nil {
			return lines, err
		}
	}
	return nil, err
}

func above(lines []Line, after uint64) []Line {
	return slices.DeleteFunc(lines, func(l Line) bool { return l.Number <= after })
}

// After returns the next entries that have a number above seq. It includes entries that are not on disk yet, so that
// they reach syslog although the disk has failed. It skips entries that cannot be read.
func (t *Trail) After(seq uint64) []Line {
	pending, stored := t.unwritten()
	if seq < stored.Number {
		if lines, _ := ReadAfter(t.files.dir, seq); len(lines) > 0 { // Verify reports the error
			return lines
		}
	}
	return above(pending, seq)
}

// Holds reports whether the trail still has the entry h, which was its newest entry on disk at an earlier time. An
// entry that is older than the oldest file counts as held, because Verify checks the start of the trail.
func (t *Trail) Holds(h Head) (bool, error) {
	t.mu.Lock()
	loaded, stored, err := t.loaded, t.stored, t.err
	t.mu.Unlock()
	switch {
	case !loaded:
		return false, err
	case h.Number == 0 || h == stored:
		return true, nil
	}
	lines, err := ReadAfter(t.files.dir, h.Number-1)
	return len(lines) > 0 && (lines[0].head() == h || lines[0].Number > h.Number), err
}
