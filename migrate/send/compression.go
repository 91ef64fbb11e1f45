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
// Only windows in which more pages were waiting count, because an idle link appears fast. The link counts as slow only
// if a batch finds the kernel still sending the previous batch, because writes also take long when guests use all CPU
// time. The level settles at libzstd 3 at 200 Mbit/s, at libzstd 1 at 1 Gbit/s, and at no compression at 10 Gbit/s.
type levelController struct {
	turn sync.Mutex // compress one batch at a time, so that a move takes at most one core from the guests

	mu     sync.Mutex
	effort link.Effort
	window window
	rate   float64 // content bytes per second with this level, smoothed
	hasty  float64 // last measured speed of link.Hasty, in content bytes per second

	patience int     // compressor-bound windows needed before a faster level is tried
	waited   int     // compressor-bound windows so far
	trial    int     // windows left until the faster level is evaluated
	before   float64 // rate with the previous level
}

// window accumulates measurements until it covers at least levelWindow bytes of content.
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
	levelWindow   = 1 << 20 // bytes
	levelPatience = 32      // windows
	levelTrial    = 8       // windows
	worthwhile    = 1.1     // factor by which a faster level must raise the rate
	newestWindow  = 0.3     // weight of the newest window in the smoothed rate
	// Thresholds for the fraction of time spent compressing. Between them, the level stays unchanged.
	compressorIsSlow = 0.85
	linkIsSlow       = 0.6 // predicted for the next stronger level
	// linkWaits is the fraction of batches finding the link busy below which the link is not the bottleneck. It was
	// 0.9 to 1 at 200 Mbit/s, and 0.1 at 1 Gbit/s with a guest that used one of two cores.
	linkWaits = 0.5
	// link.Thorough has a stricter threshold, because it takes more than twice the CPU time to save 2 % of the bytes.
	linkIsVerySlow = 0.35 // with link.Thorough
	// thoroughBytesPerS is the link rate below which link.Thorough is worthwhile. Per content byte, it takes 3.5 ns
	// more CPU time than link.Usual and saves 0.018 bytes, which is 0.7 ns at 200 Mbit/s and 0.14 ns at 1 Gbit/s. The
	// time thresholds alone do not suffice, because incompressible data is quick at every level.
	thoroughBytesPerS = 40e6
)

// sent records a batch that one of senders connections wrote while more pages were waiting. The batch had content bytes
// before compression and packed bytes after it. busy is its total time, of which compressing was spent in compression.
// behind is true if the link was still sending the previous batch.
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

// weigh adjusts the level after a window. rate and onLink are in bytes per second before and after compression. share
// is the fraction of time spent compressing, and behind the fraction of batches that found the link busy.
func (l *levelController) weigh(rate, onLink, share, behind float64) {
	if l.rate == 0 {
		l.rate = rate
	}
	l.rate += newestWindow * (rate - l.rate)
	switch {
	case l.effort == link.Hasty && share > 0:
		l.hasty = rate / share
	case l.effort == link.None:
		share = rate / l.hasty // the share that link.Hasty would take at this rate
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
