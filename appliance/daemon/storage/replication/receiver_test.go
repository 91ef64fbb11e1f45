package replication

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"bumpless/ha/replicated"
)

func TestGuestWhoseStorageHangsBlocksNoOtherGuest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, thaw := &Receiver{}, make(chan struct{})
		defer close(thaw)
		do := func(guest string, work func()) error {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			return p.slot(guest).do(ctx, func() error { work(); return nil })
		}
		if do("frozen", func() { <-thaw }) == nil || do("frozen", func() { t.Error("two calls overlap") }) == nil {
			t.Error("do() = nil while the guest's file system hangs; want an error at the deadline")
		}
		if err := do("other", func() {}); err != nil {
			t.Errorf("do() = %v for another guest; want nil", err)
		}
	})
}

func TestAdmit(t *testing.T) {
	for _, c := range []struct {
		name, owner  string
		epoch, index uint64
		boot         uint64 // added to the index of the daemon's first lease
		here, moving bool
		taken, want  bool
	}{
		{name: "the guest's host", owner: "a", epoch: 1, want: true},
		{name: "after the guest has left this host", owner: "a", epoch: 1, taken: true, want: true},
		{name: "during a move to this host", owner: "a", epoch: 1, here: true, moving: true, want: true},
		{name: "in the switchover", owner: "a", epoch: 1, here: true, moving: true, taken: true},
		{name: "during a move that an earlier daemon received", owner: "a", epoch: 1, here: true, moving: true, boot: 3},
		{name: "an instance may run here", owner: "a", epoch: 1, here: true},
		{name: "another host", owner: "c", epoch: 1},
		{name: "an earlier instance", owner: "a", epoch: 2},
		{name: "a state that is behind", owner: "a", epoch: 1, index: 6},
	} {
		synctest.Test(t, func(t *testing.T) {
			g := replicated.Guest{Owner: c.owner, Instance: c.epoch, MayRun: map[string]uint64{}}
			s := replicated.State{Index: 5, Guests: map[string]replicated.Guest{"g": g}}
			if c.here {
				g.MayRun["b"] = 2
			}
			if c.moving {
				s.Moves = map[string]replicated.Move{"g": {To: "b", Epoch: 2, Index: 4, Phase: replicated.Ready}}
			}
			p := &Receiver{ReceiverDeps: ReceiverDeps{Self: "b",
				Await:     func(_ context.Context, done func(replicated.State) bool) bool { return done(s) },
				BootIndex: func() uint64 { return 1 + c.boot }}}
			if c.taken {
				p.slot("g").taken.Store(2)
			}
			if _, err := p.admit(t.Context(), "a", "g", 1, c.index); (err == nil) != c.want {
				t.Errorf("%s: admit() = %v; want admitted = %v", c.name, err, c.want)
			}
		})
	}
}

func TestLineageEndsWithAnyChangeOfTheImage(t *testing.T) {
	path := filepath.Join(t.TempDir(), "image")
	must(t, os.WriteFile(path, []byte("data"), 0o600))
	closed := receipt{Lineage: lineage{"x", 5}}.stamped([]string{path})
	open, final := *closed, *closed
	open.Open, final.Final = true, true
	for _, c := range []struct {
		r    *receipt
		l    lineage
		want bool
	}{
		{closed, lineage{"x", 5}, true}, {closed, lineage{"x", 4}, true}, {closed, lineage{"x", 6}, false},
		{closed, lineage{"y", 5}, false}, {&final, lineage{"x", 5}, true}, {&final, lineage{"x", 4}, false},
		{nil, lineage{}, false},
	} {
		if got := c.r.valid().continues(c.l); got != c.want {
			t.Errorf("%+v: continues(%v) = %v; want %v", c.r, c.l, got, c.want)
		}
	}
	must(t, os.Chtimes(path, time.Time{}, time.Unix(1, 0)))
	if closed.valid() != nil || open.valid() == nil {
		t.Error("a write must end the receipt of a closed image, and only that")
	}
	must(t, os.WriteFile(path+"2", []byte("data"), 0o600))
	must(t, os.Rename(path+"2", path))
	if open.valid() != nil {
		t.Error("the receipt of an open image is valid after the image was replaced")
	}
}

func TestShortage(t *testing.T) {
	const gib = 1 << 30
	for _, c := range []struct {
		free, size, unreserved int64
		want                   bool
	}{
		{1 * gib, 10 * gib, 0, false}, {gib / 4, 10 * gib, 0, true}, {5 * gib, 1000 * gib, 0, false},
		{3 * gib, 1000 * gib, 0, true}, {50 * gib, 100 * gib, 51 * gib, true},
	} {
		if got := shortage(c.free, c.size, c.unreserved); (got != "") != c.want {
			t.Errorf("shortage(%d, %d, %d) = %q; want a shortage: %v", c.free, c.size, c.unreserved, got, c.want)
		}
	}
}
