package sv

// Loss counts the samples that are missing from one stream, by smpCnt.
//
// It has no clock, and uses only the counter. A missing sample that arrives up to half a second late was reordered, and
// is subtracted from Lost again. A sample that is not missing and is up to 1/16 s behind is a duplicate. Any other jump
// is a gap, including the jump to 0 when a merging unit synchronises its clock within a second. Whole seconds of a gap
// are invisible, because smpCnt wraps every second. The caller needs a timeout to detect such long gaps.
type Loss struct {
	Rate uint16 // samples per second; smpCnt wraps to 0 at this value

	Received   uint64 // all samples, including late, duplicate and out-of-range ones
	Lost       uint64
	Late       uint64 // samples that were counted as lost and then arrived
	Duplicates uint64 // samples that had already arrived
	OutOfRange uint64 // samples with smpCnt >= Rate, which means that Rate is wrong

	next    uint16
	started bool
	missing [1 << 16 / 64]uint64 // a bit for each smpCnt that is lost
}

// Receive records the smpCnt of a received sample.
func (l *Loss) Receive(smpCnt uint16) {
	l.Received++
	if smpCnt >= l.Rate {
		l.OutOfRange++
		return
	}
	if !l.started {
		l.started, l.next = true, l.after(smpCnt)
		return
	}
	word, bit := &l.missing[smpCnt/64], uint64(1)<<(smpCnt%64)
	switch behind := l.distance(smpCnt, l.next); {
	case behind > 0 && behind <= l.Rate/2 && *word&bit != 0:
		*word &^= bit
		l.Late++
		l.Lost--
		return
	case behind > 0 && behind <= max(1, l.Rate/16):
		l.Duplicates++ // a duplicate must not reduce Lost
		return
	}
	for ; l.next != smpCnt; l.next = l.after(l.next) {
		l.Lost++
		l.missing[l.next/64] |= 1 << (l.next % 64)
	}
	*word &^= bit
	l.next = l.after(smpCnt)
}

func (l *Loss) after(n uint16) uint16 {
	if n+1 >= l.Rate {
		return 0
	}
	return n + 1
}

func (l *Loss) distance(from, to uint16) uint16 {
	if to >= from {
		return to - from
	}
	return l.Rate - from + to
}
