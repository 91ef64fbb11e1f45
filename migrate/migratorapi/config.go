package migratorapi

import (
	"fmt"

	"bumpless/migrate/bandwidth"
	"bumpless/migrate/link"
)

// CommittedMarker is the name of the file that the source creates in the move's run directory when it commits the move.
// Once the file exists, the destination may be running the guest.
const CommittedMarker = "committed"

const (
	// DefaultRAMBytes is the limit on a guest's RAM if the configuration sets none.
	DefaultRAMBytes = 64 << 30
	// DefaultHeldMiB is the default of SourceConfig.HeldMiB.
	DefaultHeldMiB = 512
	// MaxConnections is the maximum number of TCP connections that carry a guest's memory in one move.
	MaxConnections = 16
)

// SourceConfig configures the migrator on the source host. A tuning field that is zero gets the default given
// in its comment.
type SourceConfig struct {
	Move      string     `json:"move"`
	Guest     string     `json:"guest"`
	QMP       string     `json:"qmp"`              // path of the QEMU monitor socket reserved for migrations
	Domain    string     `json:"domain,omitempty"` // name of a Xen guest; used instead of QMP
	RunDir    string     `json:"run_dir"`          // the move's directory, where the commit marker is created
	Policy    string     `json:"policy"`
	TLS       link.Files `json:"tls"`
	Peer      string     `json:"peer"`      // name in the destination's certificate
	Addresses []string   `json:"addresses"` // where the destination's migrator listens, on each LAN
	// LANs[i] describes the LAN of Addresses[i]. An address without an entry has no rate limit.
	LANs []bandwidth.LAN `json:"lans,omitempty"`
	// ShareDir is the directory through which the host's migrators divide the LANs. If it is "", other moves
	// count as other traffic.
	ShareDir string `json:"share_dir,omitempty"`

	BudgetMs int `json:"budget_ms"`
	// MarginMs is the part of the downtime budget (BudgetMs) that is reserved for a rollback; the default is 20. The
	// daemon passes the value of move.margin_ms from the configuration.
	MarginMs int `json:"margin_ms"`
	// ResumeLatencyMs is the part of the downtime budget (BudgetMs) that is reserved for the time from the guest's
	// resume at the destination to its first network frame. It applies only if the destination reports no value.
	ResumeLatencyMs int `json:"resume_latency_ms,omitempty"`

	Connections int `json:"connections"` // default 2
	// PassIntervalMs is the longest interval between scans for dirty pages; the default is 200. Scans are more
	// frequent while they are quick.
	PassIntervalMs int `json:"pass_interval_ms"`
	// FixedMs is the expected downtime excluding the transfer of memory and the network round trips, both of which are
	// measured during the move. The default is 25.
	FixedMs int `json:"fixed_ms"`
	// DevicesMs is the nominal time to stop the guest and transfer its devices, as measured on a reference machine.
	// FixedMs is the same time adjusted for the actual hosts, and is the default. The value is copied to the result, so
	// that the actual downtime can be compared with it.
	DevicesMs int `json:"devices_ms,omitempty"`
	TimeoutS  int `json:"timeout_s"` // for the entire move; default 600
	// HeldMiB limits the memory for buffering pages whose transfer the policy has postponed; the default is 512. While
	// the guest is stopped, twice as much may be buffered.
	HeldMiB int `json:"held_mib"`
	// DeltaCacheMiB is the size of the cache of sent pages at each end, which allows sending only a page's changes.
	// 0 means half of the guest's RAM, and -1 disables the cache. A small cache only costs bandwidth.
	DeltaCacheMiB int `json:"delta_cache_mib"`
	// RAMBytes is the largest guest RAM that is accepted; the default is 64 GiB. It thereby limits the migrator's own
	// memory, which is about 2 % of the guest's RAM plus HeldMiB.
	RAMBytes uint64 `json:"ram_bytes"`
	// LocalDisks is the number of the guest's local disks. If it is not 0, the daemon must keep their replica on the
	// destination in sync, and answer the event AskingDisks.
	LocalDisks int `json:"local_disks,omitempty"`
	// WrittenDisks lists the paths of all disks that the guest writes to. Under Xen, the migrator waits for
	// pending writes to these disks before it commits the move. QEMU does that itself.
	WrittenDisks []string `json:"written_disks,omitempty"`
	// Flash is set if the guest has UEFI variables.
	Flash Flash `json:"flash,omitzero"`

	// Standby makes the migrator keep the destination's copy of the memory up to date until it receives the
	// command "move". Until then it has no time limit, and it never stops the guest or asks to stop it. Policy is
	// ignored; see policy.ForStandby.
	Standby bool `json:"standby,omitempty"`

	// PauseAt lets a test hold the move in one phase. After reporting that phase, the migrator waits until it
	// receives the command "on", the deadline passes, the move is aborted or the process is killed.
	PauseAt Phase `json:"pause_at,omitempty"`
	// AskToStop makes the migrator wait for the daemon's command "go" before it stops the guest.
	AskToStop bool `json:"ask_to_stop"`
	// CommitAgain is true if the daemon itself sends the COMMIT message again when the destination does not confirm it.
	// The migrator then waits until the daemon either reports with the command "runs" that the guest runs at
	// the destination, or kills the process (migrate/DESIGN.md, "COMMIT is sent twice").
	CommitAgain bool `json:"commit_again"`
}

// Flash describes a guest's flash memory, whose changes the hypervisor writes to a file but does not migrate.
type Flash struct {
	Block string `json:"block"` // the name of the memory in the migration stream
	File  string `json:"file"`
}

// Defaults fills in the unset fields and returns an error if a field is out of range.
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
	fill(&c.HeldMiB, DefaultHeldMiB)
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

// DestinationConfig configures the migrator on the destination host. The destination's QEMU must have been
// started with -S -incoming defer.
type DestinationConfig struct {
	Move   string `json:"move"`
	Guest  string `json:"guest"`
	QMP    string `json:"qmp"`
	Domain string `json:"domain,omitempty"` // name that a Xen guest gets on this host; replaces QMP
	// Interfaces[i] is the name that the guest's network interface i gets on this host.
	Interfaces []string   `json:"interfaces,omitempty"`
	TLS        link.Files `json:"tls"`
	Peer       string     `json:"peer"`   // name in the source's certificate
	Listen     []string   `json:"listen"` // addresses to listen on; port 0 selects any free port
	// RAMBytes limits the RAM size that the source may announce; the default is 64 GiB.
	RAMBytes uint64 `json:"ram_bytes"`
	TimeoutS int    `json:"timeout_s"` // for the entire move; default 660
	// ResumeLatencyMs is the time from the guest's resume on this host to its first network frame, as measured in
	// earlier moves. 0 means unknown.
	ResumeLatencyMs int `json:"resume_latency_ms,omitempty"`
	// LocalDisks must equal the source's number. If it is not 0, the daemon must answer the event AskingDisks.
	LocalDisks int `json:"local_disks,omitempty"`
	// DeltaCacheMiB limits the cache of sent pages that the source may request. 0 means half of RAMBytes, and -1
	// disables the cache.
	DeltaCacheMiB int   `json:"delta_cache_mib"`
	PauseAt       Phase `json:"pause_at,omitempty"`
	// SeedFD is an inherited file descriptor with an earlier copy of the guest's memory, or 0. The migrator
	// empties that file. The source sends only the pages that differ from it.
	SeedFD int `json:"seed_fd,omitempty"`
	// Standby is true if the source begins as a standby. TimeoutS then counts from the source's command "move".
	Standby bool `json:"standby,omitempty"`
}

// Defaults fills in the unset fields.
func (c *DestinationConfig) Defaults() {
	if c.TimeoutS == 0 {
		c.TimeoutS = 660
	}
	if c.RAMBytes == 0 {
		c.RAMBytes = DefaultRAMBytes
	}
}

// Prestart is an optional message that the daemon sends to the source's migrator before its configuration,
// while the destination is not listening yet. The process uses the time to find the pages that the guest keeps writing.
// Until it gets its configuration, it does nothing else and can safely be killed.
type Prestart struct {
	PID int `json:"expected_pid"` // process ID of the guest's QEMU
}
