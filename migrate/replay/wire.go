package replay

import (
	"time"

	"bumpless/migrate/pages"
)

// Overhead of the link's format, in bytes: a frame header and a TLS record for each batch, and a header for each page.
const (
	frameBytes = 64
	headBytes  = 10
)

// wire models the link, which sends one batch at a time.
type wire struct {
	bytesPerS int64
	compress  bool
	free      time.Duration // when the current batch has been sent
	sent      int64         // bytes
	raw       int64         // uncompressed bytes of the non-zero pages that were sent
	packed    int64         // bytes that were written for those pages
}

// batch is a group of pages, both zero and non-zero, that are written together.
type batch struct {
	pages  int
	at     []int // numbers of the non-zero pages
	packed int64 // their total compressed size
	share  uint8 // mean size per page on the link, in sixteenths of a page; set by write
}

func (b *batch) add(out pages.Out, c content) {
	b.pages++
	if out.Content {
		b.at = append(b.at, out.At)
		b.packed += int64(c.packed)
	}
}

func (w *wire) write(b *batch) {
	raw := int64(len(b.at)) * PageSize
	body := headBytes * int64(b.pages)
	if w.compress {
		body += b.packed
	} else {
		body += raw
	}
	w.put(frameBytes + body)
	w.raw += raw
	w.packed += body
	if raw > 0 {
		b.share = uint8(max(1, (body*pages.Sixteenths+raw-1)/raw))
	}
}

func (w *wire) put(bytes int64) {
	w.sent += bytes
	w.free += w.takes(bytes)
}

func (w *wire) takes(bytes int64) time.Duration {
	return time.Duration(bytes * int64(time.Second) / w.bytesPerS)
}

// ratio returns the bytes written divided by the uncompressed bytes that they represent.
func (w *wire) ratio() float64 {
	if w.raw == 0 {
		return 1
	}
	return float64(w.packed) / float64(w.raw)
}

// rate returns the link's rate in bytes per second as a real move would measure it, which is 0 for the first 100 ms.
func (w *wire) rate(now time.Duration) float64 {
	if now < 100*time.Millisecond {
		return 0
	}
	return float64(w.bytesPerS)
}

// inFlight returns the bytes of the current batch that have not been sent yet.
func (w *wire) inFlight(now time.Duration) int64 {
	return max(0, int64(w.free-now)) * w.bytesPerS / int64(time.Second)
}
