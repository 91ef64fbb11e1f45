package sensors

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"bumpless/watchdog/health"
)

// nodeSilent for so long on a leg is gone from it: each node speaks every 2 s, if only to say that
// it is there (IEC 62439-3, LifeCheckInterval).
const nodeSilent = 10 * time.Second

// prp remembers which nodes each leg has heard. A node may be attached to one LAN only: its silence
// on the other one says nothing.
type prp struct {
	heard map[heardOn]bool
	// nodes replaces the kernel's table.
	nodes func(device int) ([]prpNode, error)
}

type heardOn struct {
	device, leg int // interfaces by their index
	node        string
}

// silent are, by leg, the nodes that it hears no more and the other leg still does; known counts
// those that it has heard and that live.
func (p *prp) silent(device int, nodes []prpNode) (silent map[int][]string, known map[int]int) {
	silent, known = map[int][]string{}, map[int]int{}
	heard := map[heardOn]bool{} // without the nodes that the kernel has forgotten
	for _, n := range nodes {
		gone := min(n.Legs[0].Age, n.Legs[1].Age) >= nodeSilent
		for _, leg := range n.Legs {
			at := heardOn{device, leg.Interface, n.Address}
			if heard[at] = p.heard[at] || leg.Age < nodeSilent; !heard[at] || gone {
				continue
			}
			if known[leg.Interface]++; leg.Age >= nodeSilent {
				silent[leg.Interface] = append(silent[leg.Interface], n.Address)
			}
		}
	}
	for at := range p.heard {
		if at.device != device {
			heard[at] = true
		}
	}
	p.heard = heard
	return silent, known
}

// named at most, of the nodes that a leg does not hear.
const named = 3

// prpNodesOf a PRP or HSR interface: for each leg the part of the nodes that it has lost.
func (l *links) prpNodesOf(use, dir string) (list []health.Observation) {
	device, ok := number(dir, "ifindex")
	if !ok || l.prp.nodes == nil {
		return nil
	}
	nodes, err := l.prp.nodes(int(device))
	if err != nil {
		return nil // the legs' links are told
	}
	silent, known := l.prp.silent(int(device), nodes)
	for _, leg := range lowers(dir) {
		index, _ := number(l.port(leg), "ifindex")
		all, lost := known[int(index)], silent[int(index)]
		if all == 0 {
			continue
		}
		slices.Sort(lost)
		o := health.Observation{Rule: "prp_nodes", Component: use + " leg (" + leg + ")", Value: float64(100 * len(lost) / all), DisplayValue: fmt.Sprintf("hears %d of %d nodes", all-len(lost), all)}
		if len(lost) > 0 {
			o.Text = "it does not hear nodes that the other leg hears"
			o.DisplayValue += ", not " + strings.Join(lost[:min(len(lost), named)], ", ")
		}
		list = append(list, o)
	}
	return list
}

// redBox is the PRP interface to which this port of a bridge leads, and its end of that cable:
// guests are bridged to a PRP pair by a veth pair, see appliance/system. "" for a plain port.
func (l *links) redBox(port string) (device, interlink string) {
	far, ok := number(l.port(port), "iflink")
	if own, _ := number(l.port(port), "ifindex"); !ok || far == own {
		return "", ""
	}
	for _, dir := range l.glob("sys/class/net/*") {
		if !isPRP(dir) {
			continue
		}
		for _, leg := range lowers(dir) {
			if n, ok := number(l.port(leg), "ifindex"); ok && n == far {
				return filepath.Base(dir), leg
			}
		}
	}
	return "", ""
}

func isPRP(dir string) bool { return strings.Contains(text(dir, "uevent"), "DEVTYPE=hsr") }
