package stationbus

import (
	"fmt"

	"bumpless/appliance/config"
	"bumpless/iec61850/ether"
	"bumpless/watchdog/deadline"
)

// expected is a stream that a guest of the site publishes.
type expected struct {
	deadline.Expected
	address *ether.Addr // nil: any
	confRev *uint32     // nil: that of the first frame
}

// expect returns the streams that a guest publishes, or those of its partner outside the site. An entry
// that ExpandSCD has not replaced is an error beside the streams that are known.
func expect(g config.Guest, ofPartner bool) (list []expected, err error) {
	for i, s := range g.Streams {
		if s.OfPartner != ofPartner {
			continue
		}
		e := expected{address: addressOf(s.Address)}
		switch {
		case s.GOOSE != "":
			e.Expected = deadline.Expected{Kind: deadline.GOOSE, Ref: s.GOOSE, MaxTime: config.Ms(s.MaxTimeMs)}
			if s.ConfRev > 0 {
				e.confRev = new(uint32(s.ConfRev))
			}
		case s.SV != "":
			e.Expected = deadline.Expected{Kind: deadline.SV, Ref: s.SV, RatePerS: s.RatePerS}
		default:
			err = fmt.Errorf("guest %s, streams[%d]: the SCL file %s was not imported", g.Name, i, s.SCD)
			continue
		}
		list = append(list, e)
	}
	return list, err
}

func addressOf(text string) *ether.Addr {
	a, err := ether.ParseAddr(text)
	if err != nil {
		return nil // none is written: the site file's checks take no wrong one
	}
	return &a
}
