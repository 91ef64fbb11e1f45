package main

import (
	"time"

	"bumpless/appliance/testbed"
)

// lan is the only LAN that carries migrations. QEMU cannot use more than one, so Bumpless gets the same for a fair
// comparison.
const lan = testbed.LANA

func (g *rig) address(host string) string { return g.Address(host, lan) }

// setLink applies the bandwidth and delay of l in both directions.
func (g *rig) setLink(l cable) error {
	for _, host := range hosts {
		if err := g.Bed.SetLink(host, lan, l.bitsPerS); err != nil {
			return err
		}
	}
	g.cable = l
	return g.setDelay(time.Duration(l.rttMs) * time.Millisecond / 2)
}

func (g *rig) setDelay(oneWay time.Duration) (err error) {
	if g.endDelay != nil {
		if err := g.endDelay(); err != nil {
			return err
		}
		g.endDelay = nil
	}
	if oneWay > 0 {
		g.endDelay, err = g.Bed.Delay(hosts[0], lan, oneWay)
	}
	return err
}

// linkBytes returns the number of bytes that have crossed the link in both directions.
func (g *rig) linkBytes() (sum int64, err error) {
	for _, host := range hosts {
		n, err := g.Bed.LinkBytes(host)
		if err != nil {
			return 0, err
		}
		sum += n
	}
	return sum, nil
}
