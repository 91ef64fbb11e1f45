package policy

import (
	"math/bits"
	"time"
)

// A standby is a move that waits for its command. After the first copy it rests: it makes one pass every RestInterval
// and holds back the pages that keep changing, as the delayed policy does.
const (
	// ForStandby names the policy of a standby's first copy and of its move.
	ForStandby = "bumpless"

	// RestInterval is the time between two passes of a resting standby. After each pass, the guest's first write to a
	// page is slow, so passes must be rare.
	RestInterval = time.Second

	// RestPages is the most pages that a resting standby holds back. Reading, hashing and encoding them takes about 40
	// ms, however well they compress.
	RestPages = 4096
	// restTime is the longest time that the link may need for the pages that a resting standby holds back.
	restTime = 50 * time.Millisecond

	// MaxHeat is the highest result of Page.Heat.
	MaxHeat = 16
)

// Heat returns in how many of the last MaxHeat passes the guest has modified the page. A resting standby holds back the
// hottest pages, because each further write to a held page is free. It sends a page whose heat is 0.
func (p Page) Heat(pass uint32) int { return bits.OnesCount16(p.RecentAt(pass)) }

// RestBytes returns how many bytes, as they would cross the link, a resting standby may hold back. They take at most
// half of the time that the budget leaves for pages, so a move could send them even while the guest is stopped.
func (s Situation) RestBytes() int64 {
	room := min(max(0, s.Limit()-s.Fixed)/2, restTime)
	return int64(room.Seconds() * s.LinkBytesPerS)
}
