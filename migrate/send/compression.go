package send

import (
	"sync"
	"time"

	"bumpless/migrate/link"
)

// levelController adapts a move's compression level to the bottleneck. It compresses harder while batches wait for the
// link. It tries a faster level only after batches have waited for the compressor for a long time, and keeps that level
// only if the rate rises, because bandwidth is valuable and a small guest is sent quickly anyway.
//
// Measurements count only while more pages are waiting to be sent, because an idle link appears fast. The link counts
// as slow only if the kernel is still sending one batch when the next is ready. The duration of writes is no evidence,
// because they are also slow when guests use all CPU time. In practice the level settles at libzstd 3 at 200 Mbit/s, at
// libzstd 1 at 1 Gbit/s, and at no compression at 10 Gbit/s.
type levelController struct {
	turn sync.Mutex // compress one batch at a time, so that a move takes at most one core from the guests

	mu     sync.Mutex
	effort link.Effort
	window window
	rate   float64 // content bytes per second with this level, smoothed
	hasty  float64 // last measured speed of the fastest compression level, in uncompressed bytes per second

	// patience is the number of consecutive measurements that must show compression as the bottleneck before a faster
	// compression level is tried. Each measurement covers levelWindow bytes.
	patience int
	waited   int     // consecutive measurements so far in which compression was the bottleneck
	trial    int     // measurements left until the faster level that is being tried is kept or dropped
	before   float64 // bytes per second before the faster level was tried
}

// window sums the sizes and durations of sent batches. The compression level is reconsidered each time the sum reaches
// levelWindow uncompressed bytes.
type window struct {
	batches     int
	behind      int // batches that found the link still sending the previous batch
	content     int64
	packed      int64 // bytes after compression
	compressing time.Duration
	busy        time.Duration // total time that all senders spent compressing, waiting for a turn and writing
}

func newLevelController() *levelController {
	return &levelController{effort: link.Usual, patience: levelPatience}
}

func (l *levelController) now() link.Effort {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.effort
}

// compress compresses body at the current level. took excludes the time spent waiting for the compressor.
func (l *levelController) compress(
	c *link.Compressor, body []byte,
) (out []byte, codec link.Codec, took time.Duration) {
	effort := l.now()
	if effort == link.None {
		return body, link.Plain, 0
	}
	l.turn.Lock()
	defer l.turn.Unlock()
	begun := time.Now()
	out, codec = c.Compress(body, effort)
	return out, codec, time.Since(begun)
}

const (
	levelWindow   = 1 << 20 // uncompressed bytes in one measurement
	levelPatience = 32      // initial number of slow measurements before a faster compression level is tried
	levelTrial    = 8       // number of measurements for which a faster compression level is tried
	worthwhile    = 1.1     // factor by which a faster compression level must raise the throughput to be kept
	newestWindow  = 0.3     // weight of the newest measurement in the smoothed throughput
	// Thresholds for the fraction of time spent compressing. Above compressorIsSlow, a faster compression level is
	// tried. Below linkIsSlow, a stronger level is chosen.
	compressorIsSlow = 0.85
	linkIsSlow       = 0.6 // compared with the fraction that the next stronger level would take
	// The link counts as the bottleneck only if at least the fraction linkWaits of the batches find it still sending
	// the previous batch. The measured fraction was 0.9 to 1 at 200 Mbit/s, and 0.1 at 1 Gbit/s with a guest that used
	// one of two cores.
	linkWaits = 0.5
	// The strongest compression level, link.Thorough, has a stricter threshold than the others, because it takes more
	// than twice the CPU time to save 2 % of the bytes.
	linkIsVerySlow = 0.35 // replaces linkIsSlow for the step to link.Thorough
	// thoroughBytesPerS is the link rate below which the strongest compression level, link.Thorough, is worthwhile. Per
	// input byte, it takes 3.5 ns more CPU time than link.Usual and saves 0.018 bytes, which take 0.7 ns to send at 200
	// Mbit/s and 0.14 ns at 1 Gbit/s. The time spent compressing cannot replace this limit, because incompressible data
	// passes quickly through every level.
	thoroughBytesPerS = 40e6
)

// sent records the measurements of one batch of pages, which was written while more pages were waiting. senders is the
// number of connections. content and packed are the batch's size in bytes before and after compression. busy is the
// total time spent on the batch, and compressing is the part spent in compression. behind is true if the link was still
// sending the previous batch.
func (l *levelController) sent(senders, content, packed int, compressing, busy time.Duration, behind bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	w := &l.window
	w.content += int64(content)
	w.packed += int64(packed)
	w.compressing += compressing
	w.busy += busy
	w.batches++
	if behind {
		w.behind++
	}
	if w.content < levelWindow || w.busy <= 0 {
		return
	}
	wall := w.busy.Seconds() / float64(senders)
	l.weigh(float64(w.content)/wall, float64(w.packed)/wall,
		w.compressing.Seconds()/wall, float64(w.behind)/float64(w.batches))
	l.window = window{}
}

// weigh adjusts the compression level after a measurement. rate and onLink are the throughput in bytes per second
// before and after compression. share is the fraction of time spent compressing. behind is the fraction of batches that
// found the link still sending the previous batch.
func (l *levelController) weigh(rate, onLink, share, behind float64) {
	if l.rate == 0 {
		l.rate = rate
	}
	l.rate += newestWindow * (rate - l.rate)
	switch {
	case l.effort == link.Hasty && share > 0:
		l.hasty = rate / share
	case l.effort == link.None:
		share = rate / l.hasty // fraction of time that the fastest compression level would take
	}
	switch {
	case l.trial > 0:
		if l.trial--; l.trial == 0 && l.rate < worthwhile*l.before {
			l.step(l.effort - 1)
			l.patience *= 2
		}
	case share > compressorIsSlow && l.effort < link.None:
		if l.waited++; l.waited >= l.patience {
			before := l.rate
			l.step(l.effort + 1)
			l.trial, l.before = levelTrial, before
		}
	case behind < linkWaits && l.effort == link.Thorough:
		l.step(link.Usual)
	case behind < linkWaits:
		l.waited = 0
	case share*l.effort.Slowdown() < linkIsSlow && l.effort > link.Usual,
		share*l.effort.Slowdown() < linkIsVerySlow && l.effort == link.Usual && onLink < thoroughBytesPerS:
		l.step(l.effort - 1)
	default:
		l.waited = 0
	}
}

func (l *levelController) step(to link.Effort) { l.effort, l.rate, l.waited = to, 0, 0 }
