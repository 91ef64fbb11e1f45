//go:build linux

package stationbus

import (
	"encoding/binary"
	"fmt"

	"bumpless/iec61850/data"
	"bumpless/watchdog/deadline"
)

// quality holds the flags of a Quality value (IEC 61850-7-3, table 2) that matter for tripping. The zero value is good.
type quality struct {
	validity      byte // 0 good, 1 invalid, 2 reserved, 3 questionable
	test, blocked bool
}

func (q quality) or(p quality) quality {
	return quality{max(q.validity, p.validity), q.test || p.test, q.blocked || p.blocked}
}

// gooseQuality returns the worst problem in the quality flags of a GOOSE data set, or "". See worstMember.
func gooseQuality(set []data.Value, members []int) (flaw deadline.State, reason string) {
	return worstMember(len(set), members, func(i int) (quality, bool) {
		q, ok := qualityIn(set[i])
		if !ok && members != nil && i+1 < len(set) && isQuality(set[i+1]) {
			return qualityIn(set[i+1]) // a data set of attributes lists each value before its quality
		}
		return q, ok
	})
}

// isQuality reports whether d is a bit string of 13 bits, a length that only Quality has in a GOOSE data set.
func isQuality(d data.Value) bool {
	return d.Kind == data.BitString && len(d.Bytes) == 2 && d.Padding == 3
}

// qualityIn combines the Quality values in d. ok is false if there is none.
func qualityIn(d data.Value) (q quality, ok bool) {
	if isQuality(d) {
		return quality{d.Bytes[0] >> 6, d.Bytes[1]&0x10 != 0, d.Bytes[1]&0x08 != 0}, true // bits 0-1, 11 and 12
	}
	for _, element := range d.Elements {
		if inner, has := qualityIn(element); has {
			q, ok = q.or(inner), true
		}
	}
	return q, ok
}

// svQuality returns the worst problem in the quality flags of one Sampled Values sample, or "". See worstMember. In IEC
// 61869-9 and "9-2LE", each channel has 32 bits of value and 32 bits of quality, of which the upper 16 are 0. The
// quality cannot be read from a data set with another layout.
func svQuality(seqData []byte, members []int) (flaw deadline.State, reason string) {
	word := func(channel int) uint32 { return binary.BigEndian.Uint32(seqData[8*channel+4:]) }
	channels, readable := len(seqData)/8, len(seqData)%8 == 0
	for i := range channels {
		readable = readable && word(i)>>16 == 0
	}
	return worstMember(channels, members, func(i int) (quality, bool) {
		q := word(i)
		return quality{byte(q & 3), q&0x800 != 0, q&0x1000 != 0}, readable
	})
}

// worstMember returns the worst problem in the quality flags of the n members of a data set, or "" if there is none.
// members lists the positions to check, from 1; nil means all. qualityAt returns the quality at an index, and
// whether there is one.
func worstMember(n int, members []int, qualityAt func(i int) (quality, bool)) (flaw deadline.State, reason string) {
	count := len(members)
	if members == nil {
		count = n
	}
	for k := range count {
		position := k + 1
		if members != nil {
			position = members[k]
		}
		q, ok := quality{}, false
		if position <= n {
			q, ok = qualityAt(position - 1)
		}
		switch {
		case ok && q.test:
			return deadline.InTest, fmt.Sprintf("member %d has the quality flag test", position)
		case flaw != "":
		case !ok && members != nil:
			flaw, reason = deadline.Invalid,
				fmt.Sprintf("the definition names member %d, but the frames have no quality for it", position)
		case ok && q.validity != 0:
			validity := [...]string{"good", "invalid", "reserved", "questionable"}[q.validity]
			flaw, reason = deadline.Invalid, fmt.Sprintf("the quality of member %d is %s", position, validity)
		case ok && q.blocked:
			flaw, reason = deadline.Invalid, fmt.Sprintf("member %d is marked as blocked by an operator", position)
		}
	}
	return flaw, reason
}
