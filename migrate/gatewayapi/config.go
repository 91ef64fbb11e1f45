package gatewayapi

import (
	"fmt"

	"bumpless/migrate/bandwidth"
	"bumpless/migrate/link"
)

// CommittedMarker is the name of the marker file in the move's run directory.
const CommittedMarker = "committed"

const (
	// DefaultRAMBytes bounds a guest's RAM where the configuration does not.
	DefaultRAMBytes = 64 << 30
	// MaxConnections between two gateways, for memory.
	MaxConnections = 16
	// MaxLocalDisks of a guest.
	MaxLocalDisks = 8
)

// SourceConfig is what the source's gateway needs. Zero values of the tuning
// fields take the defaults that are named.
type SourceConfig struct {
	Move      string     `json:"move"`
	Guest     string     `json:"guest"`
	QMP       string     `json:"qmp"`              // path of the monitor socket set aside for gateways
	Domain    string     `json:"domain,omitempty"` // name of a guest under Xen, in place of QMP
	RunDir    string     `json:"run_dir"`          // of this move; the marker is made here
	Policy    string     `json:"policy"`
	TLS       link.Files `json:"tls"`
	Peer      string     `json:"peer"`      // name in the destination's certificate
	Addresses []string   `json:"addresses"` // of the destination's gateway, one for each LAN
	// LANs of the addresses, in their order. An address without one has no rate limit.
	LANs []bandwidth.LAN `json:"lans,omitempty"`

	BudgetMs int `json:"budget_ms"`
	// MarginMs of BudgetMs are kept for a roll-back; 20 when 0. A daemon gives the site's
	// move.margin_ms.
	MarginMs int `json:"margin_ms"`
	// ResumeLatencyMs of BudgetMs are kept for the time from the guest's resume at the
	// destination to its first frame, if the destination does not say how long that is.
	ResumeLatencyMs int `json:"resume_latency_ms,omitempty"`

	Connections    int `json:"connections"`      // 2 when 0
	PassIntervalMs int `json:"pass_interval_ms"` // 200 when 0: how often dirty pages are looked for, at least; more often while that takes little
	FixedMs        int `json:"fixed_ms"`         // pause without pages and round trips, which are measured; 25 when 0
	// DevicesMs is what FixedMs would be on the machine on which devices were measured; FixedMs
	// when 0. It goes into the result.
	DevicesMs int `json:"devices_ms,omitempty"`
	TimeoutS  int `json:"timeout_s"` // of the whole move; 600 when 0
	HeldMiB   int `json:"held_mib"`  // 512 when 0: contents that a policy may hold; with what the stop brings it may be twice that
	// DeltaCacheMiB of contents that were sent are kept here, and as many at the
	// destination, so that what changed of a page can be sent alone. 0: half of
	// the guest's RAM; -1: none. A small one costs bytes, nothing else.
	DeltaCacheMiB int `json:"delta_cache_mib"`
	// RAMBytes bounds the guest's RAM, and so this process's memory: about 3 %
	// of it, beside HeldMiB. 64 GiB when 0.
	RAMBytes uint64 `json:"ram_bytes"`
	// LocalDisks are QEMU's block nodes whose content goes along, at most MaxLocalDisks; the
	// destination has the same. Disks that both hosts reach are not among them.
	LocalDisks []string `json:"local_disks,omitempty"`
	// WrittenDisks are the paths of all disks that the guest writes to. Under Xen its writes to them
	// are waited for before COMMIT; QEMU sees to that itself.
	WrittenDisks []string `json:"written_disks,omitempty"`

	// PauseAt is for tests: having reported that phase, the gateway waits in it
	// until it is told "on", the deadline passes, the move is aborted or it is
	// killed.
	PauseAt Phase `json:"pause_at,omitempty"`
	// AskToStop makes the gateway wait for the command "go" before STOP.
	AskToStop bool `json:"ask_to_stop"`
	// CommitAgain: the daemon repeats a COMMIT that is not answered, and says "runs" when
	// the guest does, or ends this process (migrate/DESIGN.md, "COMMIT is sent twice").
	CommitAgain bool `json:"commit_again"`
}

// Defaults fills in what is not set, and checks the rest.
func (c *SourceConfig) Defaults() error {
	fill := func(n *int, standard int) {
		if *n == 0 {
			*n = standard
		}
	}
	fill(&c.MarginMs, 20)
	fill(&c.Connections, 2)
	fill(&c.PassIntervalMs, 200)
	fill(&c.FixedMs, 25)
	fill(&c.DevicesMs, c.FixedMs)
	fill(&c.TimeoutS, 600)
	fill(&c.HeldMiB, 512)
	if c.RAMBytes == 0 {
		c.RAMBytes = DefaultRAMBytes
	}
	switch {
	case c.Connections < 1 || c.Connections > MaxConnections:
		return fmt.Errorf("connections: %d, want 1 to %d", c.Connections, MaxConnections)
	case c.BudgetMs <= c.MarginMs:
		return fmt.Errorf("budget_ms: %d must be more than margin_ms, %d", c.BudgetMs, c.MarginMs)
	case c.ResumeLatencyMs < 0 || c.ResumeLatencyMs > MaxResumeLatencyMs:
		return fmt.Errorf("resume_latency_ms: %d, want 0 to %d", c.ResumeLatencyMs, MaxResumeLatencyMs)
	case c.PassIntervalMs < 1 || c.PassIntervalMs > 60_000:
		return fmt.Errorf("pass_interval_ms: %d, want 1 to 60000", c.PassIntervalMs)
	case c.DeltaCacheMiB > 1<<20:
		return fmt.Errorf("delta_cache_mib: %d, want at most %d", c.DeltaCacheMiB, 1<<20)
	case c.HeldMiB < 1 || c.HeldMiB > 1<<20:
		return fmt.Errorf("held_mib: %d, want 1 to %d", c.HeldMiB, 1<<20)
	}
	return nil
}

// DestinationConfig is what the destination's gateway needs. Its QEMU waits
// with -S -incoming defer.
type DestinationConfig struct {
	Move   string `json:"move"`
	Guest  string `json:"guest"`
	QMP    string `json:"qmp"`
	Domain string `json:"domain,omitempty"` // name that a guest under Xen gets here, in place of QMP
	// Interfaces are the names that its network interfaces get on this host, in their order.
	Interfaces []string   `json:"interfaces,omitempty"`
	TLS        link.Files `json:"tls"`
	Peer       string     `json:"peer"`   // name in the source's certificate
	Listen     []string   `json:"listen"` // addresses, port 0 for any
	// RAMBytes bounds what the source may announce; 64 GiB when 0.
	RAMBytes uint64 `json:"ram_bytes"`
	TimeoutS int    `json:"timeout_s"` // of the whole move; 660 when 0
	// ResumeLatencyMs is the time from the guest's resume here to its first frame, in earlier
	// moves; 0: not known.
	ResumeLatencyMs int `json:"resume_latency_ms,omitempty"`
	// LocalDisks as the source's; their images are empty, and of the same size.
	LocalDisks []string `json:"local_disks,omitempty"`
	// DeltaCacheMiB bounds what the source may ask to be kept; 0: half of
	// RAMBytes; -1: none.
	DeltaCacheMiB int   `json:"delta_cache_mib"`
	PauseAt       Phase `json:"pause_at,omitempty"`
}

// Defaults fills in what is not set.
func (c *DestinationConfig) Defaults() {
	if c.TimeoutS == 0 {
		c.TimeoutS = 660
	}
	if c.RAMBytes == 0 {
		c.RAMBytes = DefaultRAMBytes
	}
}

// Prestart is the line before a source's configuration where the move is known before
// its destination listens: the gateway looks for the pages that the guest keeps writing
// meanwhile. It does nothing else, and can be ended at any time.
type Prestart struct {
	PID int `json:"expected_pid"` // of the guest's QEMU
}
