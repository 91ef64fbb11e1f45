package send

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"bumpless/migrate/link"
	"bumpless/migrate/memory"
	"bumpless/migrate/stream"
)

func TestOnlyPagesThatDifferFromTheSeedAreSent(t *testing.T) {
	for name, c := range map[string]struct{ seedPages, want int }{
		"fitting seed":       {movingPages, 2},
		"seed of other size": {movingPages + 1, movingPages - 2},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRunning(t, 1, 1, 0)
			for page := range uint64(movingPages) {
				r.write(page, byte(page)) // page 0 is zero
			}
			old, err := os.ReadFile(r.file.Name())
			must(t, err)
			clear(old[9*stream.PageSize:][:stream.PageSize])
			r.write(7, 200)
			r.write(8, 0)
			seed, err := os.Create(filepath.Join(t.TempDir(), "seed"))
			must(t, err)
			defer seed.Close()
			_, err = seed.Write(old)
			must(t, err)
			must(t, seed.Truncate(int64(c.seedPages)*stream.PageSize))

			r.table.AwaitSeed()
			sown := make(chan error)
			go func() {
				sown <- r.dst.Sow(memory.NewFile(seed, -1), func(s link.Seeded) error {
					return r.table.Seed(s.Frame().Body)
				})
			}()
			for page := range uint64(movingPages) {
				r.look(page * stream.PageSize)
			}
			must(t, <-sown)
			r.sendAll()
			if copied, left := r.table.Progress(); r.kinds[link.Whole] != c.want || copied != movingPages || left != 0 {
				t.Errorf("%d pages sent, %d copied, %d left; want %d, all and none", r.kinds[link.Whole], copied, left,
					c.want)
			}
			r.finish(1, r.guest)
			after, err := os.ReadFile(seed.Name())
			must(t, err)
			if c.seedPages == movingPages && len(bytes.Trim(after, "\x00")) > 0 {
				t.Error("the seed was not freed")
			}
		})
	}
}

func TestBadSeedFramesAreRejected(t *testing.T) {
	table := tableOf(t, rule{})
	table.AwaitSeed()
	must(t, table.Seed(link.Seeded{End: 4}.Frame().Body))
	for _, s := range []link.Seeded{{End: 4}, {End: 13}, {End: 1 << 63}, {End: 5, Tags: make([]byte, 2*link.TagSize)}} {
		if table.Seed(s.Frame().Body) == nil {
			t.Errorf("Seed(%+v) = nil after the first 4 of 12 pages; want an error", s)
		}
	}
}
