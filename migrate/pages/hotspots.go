package pages

// Hotspots detects the memory regions that a guest keeps writing, before QEMU has finished its first pass over the
// guest's memory. It hashes a sample of pages before the migration begins. If QEMU then delivers a sampled page with
// different content, the guest is writing there, and will probably modify the nearby pages too.
//
// This matters on a fast link, where pages are sent as soon as QEMU delivers them to save CPU time. Without Hotspots,
// the pages that the guest keeps writing would be sent one extra time.
//
// A page that is wrongly classified as hot is only sent later, so a Fingerprint may be a weak hash.
type Hotspots[Fingerprint comparable] struct {
	stride  int           // distance between sampled pages
	before  []Fingerprint // fingerprints of the sampled pages
	writing bool          // the most recent sampled page had changed
}

const (
	// hotspotStride is the minimum distance between sampled pages, which is 64 KiB. Large guests use a larger stride.
	hotspotStride = 16
	// maxHotspots is the maximum number of sampled pages. Hashing them takes about 15 ms of CPU time.
	maxHotspots = 16384
)

// FindHotspots samples a guest with the given number of pages. It calls fingerprint for each sampled page.
func FindHotspots[Fingerprint comparable](
	pages int, fingerprint func(page int) (Fingerprint, error),
) (*Hotspots[Fingerprint], error) {
	h := &Hotspots[Fingerprint]{stride: max(hotspotStride, (pages+maxHotspots-1)/maxHotspots)}
	for page := 0; page < pages; page += h.stride {
		is, err := fingerprint(page)
		if err != nil {
			return nil, err
		}
		h.before = append(h.before, is)
	}
	return h, nil
}

// Around reports whether the guest is writing near the given page, which is the case if the closest preceding sampled
// page has changed. Call it for each page of QEMU's first pass over memory. now returns the page's current fingerprint.
// Around returns false if h is nil.
func (h *Hotspots[Fingerprint]) Around(page int, now func() Fingerprint) bool {
	if h == nil {
		return false
	}
	if page%h.stride == 0 {
		h.writing = h.before[page/h.stride] != now()
	}
	return h.writing
}
