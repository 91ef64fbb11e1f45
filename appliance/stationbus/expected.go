//go:build linux

package stationbus

import (
	"fmt"

	"bumpless/appliance/config"
	"bumpless/iec61850/ether"
	"bumpless/watchdog/deadline"
)

// expected describes a configured stream that should appear on the station bus.
type expected struct {
	deadline.Expected
	address *ether.Addr // destination address; nil accepts any
	confRev *uint32     // nil accepts the confRev of the first frame
	members []int       // positions, from 1, of the data set members whose quality flags are checked; nil means all
}

// expect returns the streams that a guest publishes or, if ofPartner is set, the streams of its partner outside the
// site. If an entry still refers to an SCL file (see ExpandSCD), it returns the other streams and an error.
func expect(g config.Guest, ofPartner bool) (list []expected, err error) {
	for i, s := range g.Streams {
		if s.OfPartner != ofPartner {
			continue
		}
		e := expected{address: addressOf(s.Address)}
		if len(s.Members) > 0 {
			e.members = s.Members
		}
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
		return nil // no address is configured; validation has rejected malformed addresses
	}
	return &a
}
