package send

import (
	"bytes"
	"testing"

	"bumpless/migrate/policy"
	"bumpless/migrate/stream"
)

// write changes a page of the guest without QEMU noticing.
func (r *running) write(page uint64, fill byte) {
	data := bytes.Repeat([]byte{fill}, stream.PageSize)
	_, err := r.file.WriteAt(data, int64(page*stream.PageSize))
	must(r.t, err)
	if r.guest[page*stream.PageSize] = data; fill == 0 {
		r.guest[page*stream.PageSize] = nil
	}
}

// sendAll sends the queued pages while the guest writes nothing.
func (r *running) sendAll() {
	for b := new(batch); r.table.takeSome(0, b); b = new(batch) {
		must(r.t, r.table.readOnSend(b))
		r.pack(0, b)
	}
}

func (r *running) rest() {
	r.table.EndPass(policy.LinkState{Resting: true})
	must(r.t, r.table.Recheck(0))
}

func TestUnreportedWritesAreFound(t *testing.T) {
	for name, miss := range map[string]func(*running){
		"after the page was sent": func(r *running) {
			r.sendAll()
			r.write(5, 3)
			r.rest()
		},
		"before the page was read": func(r *running) {
			r.write(5, 3)
			r.sendAll()
			r.rest()
		},
		"while the page was read, and undone": func(r *running) {
			r.write(5, 3)
			r.sendAll()
			r.write(5, 2)
			r.rest()
		},
		"in pages that were never reported again": func(r *running) {
			r.write(0, 0)
			r.write(movingPages-1, 3)
			before := r.table.Swept()
			if must(t, r.table.Sweep(0, nil)); before || !r.table.Swept() {
				t.Errorf("Swept() = %t before and %t after the first sweep; want false, true", before, r.table.Swept())
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRunning(t, 0, 1, movingPages)
			for page := range uint64(movingPages) {
				r.write(page, 1)
				r.look(page * stream.PageSize)
			}
			r.rest()
			r.sendAll()
			r.write(5, 2)
			r.look(5 * stream.PageSize)
			r.rest()
			miss(r)
			r.table.ReleaseAll()
			r.sendAll()
			r.finish(0, r.guest)
		})
	}
}

// A standby's pages come in short bursts. If a sample counted such a burst as a saturated link, the link's measured
// rate would fall towards the standby's average traffic.
func TestBurstAfterAQuietTimeDoesNotSaturate(t *testing.T) {
	table := tableOf(t, rule{})
	table.RanDry()
	table.page(t, 0, 0, 1)
	if !table.RanDry() {
		t.Error("RanDry() = false for an interval that began without pages; want true")
	}
	if table.RanDry() {
		t.Error("RanDry() = true for an interval in which a page waited throughout; want false")
	}
}
