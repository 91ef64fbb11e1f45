package move

import (
	"encoding/json"
	"fmt"

	"bumpless/migrate/link"
	"bumpless/migrate/migratorapi"
)

// hello is the first frame that the source sends on every connection. The destination answers on connection 0.
type hello struct {
	Version    int    `json:"version"`
	Move       string `json:"move"`
	Guest      string `json:"guest"`
	Connection int    `json:"connection"`  // 0 to Connections-1
	Total      int    `json:"connections"` // 1 to migratorapi.MaxConnections
	Key        []byte `json:"key,omitempty"`
	Disks      int    `json:"disks,omitempty"` // number of the guest's local disks
	// Slots is the number of pages that the sender can cache per connection, so that a changed page can be sent as a
	// difference (delta). Both hosts use the smaller of their two values. A peer without delta support omits the field.
	Slots int `json:"slots,omitempty"`
	// Kinds is the highest page encoding (link.Kind) that the sender supports. Both hosts use the smaller of their two
	// values. A peer that omits the field supports the encodings up to link.Delta.
	Kinds int `json:"kinds,omitempty"`
	// Standby is true if the source is a standby. It then sends a MOVE frame before it stops the guest.
	Standby bool `json:"standby,omitempty"`
	// Seeded is true if the destination has an earlier copy of the memory, and will describe it in SEED frames.
	Seeded bool `json:"seeded,omitempty"`
	// Pings is true if the destination answers PING frames. If it is false, the source sends none.
	Pings bool `json:"pings,omitempty"`
	// Allocating is true if the destination is still allocating the guest's memory, and will send ALLOCATED.
	Allocating bool `json:"allocating,omitempty"`
	// ResumeLatencyMs is the time from resuming the guest at the destination until the guest sends its first network
	// frame. Only the destination sets it; 0 means unknown.
	ResumeLatencyMs int `json:"resume_latency_ms,omitempty"`
}

// kinds returns the highest page encoding (link.Kind) that both hosts support.
func (h hello) kinds() link.Kind {
	return link.Kind(max(int(link.Delta), min(h.Kinds, int(link.LastKind))))
}

// slotsFor returns the number of sent pages that each connection caches, so that a changed page can be sent as a
// difference (delta).
func slotsFor(deltaCacheMiB int, ram uint64, connections int) int {
	bytes := uint64(deltaCacheMiB) << 20
	switch {
	case deltaCacheMiB < 0:
		return 0
	case deltaCacheMiB == 0:
		bytes = ram / deltaShare
	}
	return int(bytes / (link.PageSize + slotOverhead) / uint64(connections))
}

// slotOverhead is the memory that a cache needs to find a page, in bytes. It counts towards the cache's size.
const slotOverhead = 128

// deltaShare sets the default size of the cache of sent pages, which is the guest's RAM divided by deltaShare. The
// cache should hold all pages in use: 21 % of the RAM in a freshly booted Debian guest, and half or more in a busy
// guest.
const deltaShare = 2

func writeHello(c link.Conn, h hello) error {
	h.Version = link.Version
	b, err := json.Marshal(h)
	if err != nil {
		return err
	}
	return link.Write(c, link.Frame{Type: link.Hello, Body: b})
}

// readHello reads the peer's hello and checks that it is about this move.
func readHello(r *link.Reader, move, guest string) (hello, error) {
	f, err := r.Read()
	if err != nil {
		return hello{}, fmt.Errorf("read HELLO: %w", err)
	}
	if f.Type == link.Abort {
		return hello{}, fmt.Errorf("the peer refuses: %s", f.Body)
	}
	var h hello
	if f.Type != link.Hello {
		return h, fmt.Errorf("read HELLO: received a %s frame instead", f.Type)
	}
	if err := json.Unmarshal(f.Body, &h); err != nil {
		return h, fmt.Errorf("read HELLO: %w", err)
	}
	if h.Version != link.Version {
		return h, fmt.Errorf("read HELLO: the peer speaks version %d of the link, this host %d: "+
			"bring both hosts to neighbouring releases", h.Version, link.Version)
	}
	if h.Move != move || h.Guest != guest {
		return h, fmt.Errorf("read HELLO: the peer expects move %q of guest %q, but this is move %q of guest %q",
			h.Move, h.Guest, move, guest)
	}
	if h.Total < 1 || h.Total > migratorapi.MaxConnections || h.Connection < 0 || h.Connection >= h.Total ||
		h.Slots < 0 {
		return h, fmt.Errorf("read HELLO: invalid connection %d of %d with %d cache slots; a move has at most %d connections",
			h.Connection, h.Total, h.Slots, migratorapi.MaxConnections)
	}
	if h.ResumeLatencyMs < 0 || h.ResumeLatencyMs > migratorapi.MaxResumeLatencyMs {
		return h, fmt.Errorf("read HELLO: a resume latency of %d ms, want 0 to %d",
			h.ResumeLatencyMs, migratorapi.MaxResumeLatencyMs)
	}
	return h, nil
}
