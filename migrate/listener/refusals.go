package listener

import (
	"fmt"
	"net"
	"sync"
	"time"
)

const (
	// reportsAtOnce is the number of refusals that are reported one by one after a quiet reportInterval.
	reportsAtOnce  = 5
	reportInterval = time.Minute
)

// Refusals summarises the connections that a Guard has refused since its previous report.
type Refusals struct {
	Count int
	// From and Reason describe the latest of them.
	From   net.Addr
	Reason error
}

func (r Refusals) String() string {
	if r.Count == 1 {
		return fmt.Sprintf("connection from %s refused: %.300s", r.From, r.Reason)
	}
	return fmt.Sprintf("%d connections refused, the latest from %s: %.300s", r.Count, r.From, r.Reason)
}

// Counter limits the rate of reports about refusals, so that a stranger cannot fill the log. The zero value is ready.
type Counter struct {
	mu         sync.Mutex
	reported   int // reports since the last quiet reportInterval
	unreported Refusals
}

func (g *Guard) refuse(from net.Addr, reason error) { g.refusals.Add(from, reason, g.Report) }

// Add counts a refusal. It calls report at once for the first few refusals, and then at most once a minute.
func (c *Counter) Add(from net.Addr, reason error, report func(Refusals)) {
	c.mu.Lock()
	if c.reported == 0 {
		time.AfterFunc(reportInterval, func() { c.summarise(report) })
	}
	atOnce := c.reported < reportsAtOnce
	if atOnce {
		c.reported++
	} else {
		c.unreported = Refusals{c.unreported.Count + 1, from, reason}
	}
	c.mu.Unlock()
	if atOnce {
		report(Refusals{1, from, reason})
	}
}

// summarise reports the refusals of the past reportInterval. It runs again after each interval until there are none.
func (c *Counter) summarise(report func(Refusals)) {
	c.mu.Lock()
	r := c.unreported
	if c.unreported = (Refusals{}); r.Count == 0 {
		c.reported = 0
	}
	c.mu.Unlock()
	if r.Count > 0 {
		report(r)
		time.AfterFunc(reportInterval, func() { c.summarise(report) })
	}
}
