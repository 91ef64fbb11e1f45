package trunk

import (
	"context"
	"time"

	"bumpless/migrate/bandwidth"
	"bumpless/migrate/link"
)

// paceInterval is how often the host's other network traffic is measured, to adjust the rate left for migrations.
const paceInterval = 50 * time.Millisecond

// leastShare is the fraction of the configured rate that migrations get however much other traffic there is, so that
// their connections do not time out.
const leastShare = 0.01

// pacer divides the allowed rate among the data connections. From the configured rate it subtracts the reserve, or 1.25
// times the other traffic on the interface if that is larger. TCP does the actual pacing.
type pacer struct {
	rate, reserve float64 // bytes per second
	others        float64 // smoothed rate of other traffic, in bytes per second
	sent          map[link.Conn]int64
	total         int64 // the interface's byte counter at the last measurement
	at            time.Time
}

// runPacer adjusts the rate of the trunk's data connections until ctx is done.
func runPacer(ctx context.Context, cfg *Config, t *trunk) {
	const bytesPerMbit = 1e6 / 8
	p := pacer{
		rate:    float64(cfg.RateMbitPerS) * bytesPerMbit,
		reserve: float64(cfg.ReserveMbitPerS) * bytesPerMbit,
		sent:    map[link.Conn]int64{},
	}
	ticker := time.NewTicker(paceInterval)
	defer ticker.Stop()
	for {
		conns := t.dataConns()
		if len(conns) > 0 {
			p.measure(time.Now(), conns)
		}
		for _, c := range conns {
			_ = c.Pace(p.allowed() / float64(len(conns))) // fails only if the connection is closed
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
	}
}

func (p *pacer) allowed() float64 {
	return max(leastShare*p.rate, p.rate-max(p.reserve, p.others*1.25))
}

// measure updates the rate of the other traffic on the interface since the previous call.
func (p *pacer) measure(now time.Time, conns []link.Conn) {
	address := conns[0].Local().IP
	total, err := bandwidth.Sent(address)
	if err != nil || address.IsLoopback() {
		return // other traffic cannot be measured, so only the reserve applies
	}
	ours, seen := int64(0), map[link.Conn]int64{}
	for _, c := range conns {
		if n, _, ok := c.Transmitted(); ok {
			seen[c] = n
			ours += n - p.sent[c]
		}
	}
	if elapsed := now.Sub(p.at).Seconds(); !p.at.IsZero() && elapsed > 0 {
		const headers = 1.06 // overhead of Ethernet, IP and TCP, not counting acknowledgements
		others := max(0, float64(total-p.total)-headers*float64(ours)) / elapsed
		if others < p.others {
			others = p.others + 0.1*(others-p.others) // a rise counts at once, a fall slowly
		}
		p.others = others
	}
	p.sent, p.total, p.at = seen, total, now
}
