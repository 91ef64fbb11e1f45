package move

import (
	"fmt"
	"time"

	"bumpless/migrate/link"
)

// sow copies the seed into the guest's memory and reports its pages to the source (migrate/DESIGN.md, "Seeds").
func (d *destination) sow() {
	defer d.seed.Close()
	select {
	case <-d.started:
	case <-d.over:
		return
	}
	err := d.memory.Sow(d.seed, func(s link.Seeded) error { return d.source.send(s.Frame(), link.WriteTimeout) })
	if err != nil {
		d.source.failed <- fmt.Errorf("take over the earlier copy of the memory: %w", err)
	}
}

// Limits for probeRate. The bytes take 35 ms at 1 Gbit/s.
const (
	probeBytes = 4 << 20
	probeTime  = 200 * time.Millisecond
)

// probeRate measures the link's rate with padding. With a seed or at rest, too few pages are sent to fill the link.
func (r *remote) probeRate() error {
	began, before := time.Now(), r.meter.Sent.Load()
	if err := r.Pad(probeBytes, probeTime); err != nil {
		return err
	}
	r.rate.AtLeast(float64(r.meter.Sent.Load()-r.Unsent()-before) / time.Since(began).Seconds())
	return nil
}
