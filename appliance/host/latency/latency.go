// Package latency measures the wake-up latency of a realtime thread on this machine's CPUs, like cyclictest. The
// thread repeatedly sleeps until a deadline and then reads the clock. A vCPU sees the same delay for each timer and
// interrupt, in addition to the hypervisor's own overhead.
package latency

import "time"

// CPU is the measured wake-up latency of one CPU, in microseconds.
type CPU struct {
	CPU      int `json:"cpu"`
	Samples  int `json:"samples"`
	MedianUs int `json:"median_us"`
	P999Us   int `json:"p99_9_us"` // 99.9th percentile
	MaxUs    int `json:"max_us"`
	// Error is the reason why the measurement failed, or "".
	Error string `json:"error,omitempty"`
}

// VendorsUs is the maximum total vCPU latency, in microseconds, that vendors of virtual protection relays allow.
const VendorsUs = 100

const (
	cycle = time.Millisecond
	// priority is the same SCHED_FIFO priority as the vCPUs of realtime guests, so that it does not preempt them.
	priority = 1
)

// histogram counts wake-up latencies in 1 µs buckets. The last bucket counts all longer latencies.
type histogram struct {
	us   [10_000]int
	most time.Duration
}

func (h *histogram) add(late time.Duration) {
	h.us[min(int(late.Microseconds()), len(h.us)-1)]++
	h.most = max(h.most, late)
}

func (h *histogram) summary(cpu int, err error) CPU {
	if err != nil {
		return CPU{CPU: cpu, Error: err.Error()}
	}
	all := 0
	for _, n := range h.us {
		all += n
	}
	return CPU{
		CPU:      cpu,
		Samples:  all,
		MedianUs: h.within(0.5, all),
		P999Us:   h.within(0.999, all),
		MaxUs:    int(h.most.Microseconds()),
	}
}

// within returns the latency quantile part (0 to 1) in µs, given the total number of samples.
func (h *histogram) within(part float64, all int) int {
	seen := 0
	for us, n := range h.us {
		if seen += n; float64(seen) >= part*float64(all) {
			return us
		}
	}
	return len(h.us)
}
