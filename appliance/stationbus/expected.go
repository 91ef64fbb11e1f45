package stationbus

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"bumpless/appliance/config"
	"bumpless/iec61850/ether"
	"bumpless/iec61850/scl"
	"bumpless/watchdog/deadline"
)

// expected is a stream that a guest of the site publishes.
type expected struct {
	deadline.Expected
	address *ether.Addr // nil: any
	confRev *uint32     // nil: that of the first frame
}

// samplesPerPeriod of the network in the site file's rate, which so says the frequency where an
// SCL file counts samples per period: 4000 at 50 Hz, 4800 at 60 Hz.
const samplesPerPeriod = 80

// expect what a guest publishes, or its partner outside of the site. An SCL file that cannot be
// read is an error beside the streams that are known.
func expect(g config.Guest, ofPartner bool) (list []expected, err error) {
	for i, s := range g.Streams {
		if s.OfPartner != ofPartner {
			continue
		}
		own := expected{address: addressOf(s.Address)}
		switch {
		case s.GOOSE != "":
			own.Expected = deadline.Expected{Kind: deadline.GOOSE, Ref: s.GOOSE, MaxTime: config.Ms(s.MaxTimeMs)}
			list = append(list, own)
		case s.SV != "":
			own.Expected = deadline.Expected{Kind: deadline.SV, Ref: s.SV, RatePerS: s.RatePerS}
			list = append(list, own)
		default:
			of, failed := published(s)
			if failed != nil {
				err = errors.Join(err, fmt.Errorf("guest %s, streams[%d]: %w", g.Name, i, failed))
			}
			list = append(list, of...)
		}
	}
	return list, err
}

// Check says what is wrong with the SCL files of a guest's streams on this machine.
func Check(g config.Guest) error {
	_, own := expect(g, false)
	_, partner := expect(g, true)
	return errors.Join(own, partner)
}

func addressOf(text string) *ether.Addr {
	a, err := ether.ParseAddr(text)
	if err != nil {
		return nil // none is written: the site file's checks take no wrong one
	}
	return &a
}

// inUse leaves out control blocks that an engineering tool has made and nobody uses: without a
// data set, or without an address where others of the IED have one. Some tools write none.
func inUse(blocks []scl.Stream) []scl.Stream {
	addressed := slices.ContainsFunc(blocks, func(b scl.Stream) bool { return b.Address != nil })
	return slices.DeleteFunc(blocks, func(b scl.Stream) bool { return b.DatSet == "" || addressed && b.Address == nil })
}

// published reads an IED's streams out of its SCL file.
func published(s config.Stream) ([]expected, error) {
	f, err := os.Open(s.SCD)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	blocks, err := scl.Published(f, s.IED)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", s.SCD, err)
	}
	if blocks = inUse(blocks); len(blocks) == 0 {
		return nil, fmt.Errorf("%s: IED %s publishes no GOOSE and no Sampled Values", s.SCD, s.IED)
	}
	var list []expected
	for _, b := range blocks {
		e := expected{Expected: deadline.Expected{Kind: deadline.Kind(b.Kind), Ref: b.Ref, MaxTime: b.MaxTime}}
		if b.Address != nil {
			e.address = &b.Address.MAC
		}
		if b.Kind == scl.SV {
			e.Ref, e.MaxTime = b.ID, 0
			e.RatePerS = cmp.Or(b.RatePerS(s.RatePerS/samplesPerPeriod), s.RatePerS)
		} else if b.ConfRev > 0 {
			e.confRev = &b.ConfRev
		}
		if e.Kind == deadline.GOOSE && e.MaxTime == 0 {
			e.MaxTime = time.Duration(s.MaxTimeMs) * time.Millisecond
		}
		list = append(list, e)
	}
	return list, nil
}
