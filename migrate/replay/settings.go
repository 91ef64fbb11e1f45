package replay

import (
	"time"

	"bumpless/migrate/pages"
)

// Link is the modelled link between two hosts.
type Link struct {
	BitsPerS       int64
	RTT            time.Duration
	ReservePercent int64 // share of the capacity that is reserved for other traffic
}

// Costs are the parts of a move's downtime other than sending the guest's pages. The defaults were measured with QEMU
// 10.
type Costs struct {
	StopToRAMEnd time.Duration // from stopping the guest until QEMU delivers its last modified pages
	Load         time.Duration // to read and load the device state and start the guest
	Resume       time.Duration // to resume the guest at the source in a rollback
	TailBytes    int64         // size of the device state in bytes
	TailPacked   int64         // compressed size of the device state in bytes
}

// Settings configures a simulated move. The fields correspond to the settings of the real migrator.
type Settings struct {
	Link           Link
	Costs          Costs
	Budget, Margin time.Duration
	ResumeLatency  time.Duration // reserved from the budget for the time until the guest's first frame
	FixedEstimate  time.Duration // the downtime that the policy assumes without pages and round trips
	Ask            time.Duration // time until the daemon allows the stop
	PassInterval   time.Duration
	ReadPage       time.Duration // to read one page from QEMU
	QueuePages     int           // length of the send queue at which reading from QEMU pauses
	HeldPages      int           // maximum number of pages that a policy may postpone
	Timeout        time.Duration
}

// Defaults returns the default settings of the real migrator, with a link of 1 Gbit/s, a rollback margin of 50
// ms and no resume latency.
func Defaults() Settings {
	return Settings{
		Link: Link{BitsPerS: 1_000_000_000, RTT: 200 * time.Microsecond, ReservePercent: 5},
		Costs: Costs{StopToRAMEnd: 3 * time.Millisecond, Load: 8 * time.Millisecond, Resume: 2 * time.Millisecond,
			TailBytes: 171_000, TailPacked: 7500},
		Budget: 300 * time.Millisecond, Margin: 50 * time.Millisecond,
		FixedEstimate: 25 * time.Millisecond, Ask: 5 * time.Millisecond,
		PassInterval: 200 * time.Millisecond, ReadPage: 5 * time.Microsecond,
		QueuePages: pages.QueuePages, HeldPages: 512 << 20 / PageSize, Timeout: 600 * time.Second,
	}
}

// bytesPerS returns the rate that a move may use on the link.
func (l Link) bytesPerS() int64 { return l.BitsPerS / 8 * (100 - l.ReservePercent) / 100 }

// Outcome describes how a replayed move ended.
type Outcome string

// The outcomes of a simulated move. They correspond to those outcomes of a real move that the model can produce.
const (
	Moved      Outcome = "moved"
	RolledBack Outcome = "rolled-back"
	Refused    Outcome = "refused"
	TimedOut   Outcome = "timed-out" // the policy neither stopped the guest nor refused the move in time
)

// Figures holds the results of a replayed move.
type Figures struct {
	Outcome   Outcome
	Reason    string
	LinkBytes int64 // on the link, frames included
	Passes    uint32
	FirstPass time.Duration // until every page had been read once
	Total     time.Duration // until the outcome was decided
	Pause     time.Duration // downtime, until the guest runs on either host; 0 if it was never stopped
	Estimate  time.Duration // estimated downtime in the last decision
}
