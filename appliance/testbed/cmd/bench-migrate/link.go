package main

import (
	"time"

	"bumpless/appliance/testbed"
)

// lan is the one link between the hosts that carries migrations: QEMU can use
// no more than one, and ours get no more than it does.
const lan = testbed.LANA

func (g *rig) address(host string) string { return g.Address(host, lan) }

// setLink shapes the link both ways.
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

// linkBytes that crossed the link so far, both ways.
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
