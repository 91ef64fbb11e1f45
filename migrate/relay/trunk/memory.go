package trunk

import "sync/atomic"

// Memory is a limit, in bytes, on the buffers of all streams together. In addition, each stream may always use
// minWindow bytes per direction, so that no stream can block another.
type Memory struct {
	limit int64
	taken atomic.Int64
}

// NewMemory returns a budget of limit bytes.
func NewMemory(limit int64) *Memory { return &Memory{limit: limit} }

// minWindow is the number of bytes that a stream may have in flight even when the memory that all streams share is
// exhausted.
const minWindow = 256 << 10

// Take reserves up to n bytes, and returns how many it has reserved.
func (m *Memory) Take(n int64) int64 {
	for {
		taken := m.taken.Load()
		n = max(0, min(n, m.limit-taken))
		if n == 0 || m.taken.CompareAndSwap(taken, taken+n) {
			return n
		}
	}
}

// Overdraw reserves n bytes even if that exceeds the limit.
func (m *Memory) Overdraw(n int64) { m.taken.Add(n) }

// Give releases n reserved bytes.
func (m *Memory) Give(n int64) { m.taken.Add(-n) }

// Taken returns the number of reserved bytes.
func (m *Memory) Taken() int64 { return m.taken.Load() }

// Free returns the unreserved fraction of the budget, from 0 to 1.
func (m *Memory) Free() float64 { return 1 - float64(m.taken.Load())/float64(max(1, m.limit)) }

// window returns the most bytes that one stream may have in flight, which is a quarter of the budget.
func (m *Memory) window() int64 { return max(minWindow, m.limit/4) }
