package sensors

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"bumpless/watchdog/health"
)

// nodeSilent is the time without a frame after which another PRP node counts as lost on one of the two redundant LANs.
// Every PRP node sends a supervision frame every 2 s (IEC 62439-3, LifeCheckInterval).
const nodeSilent = 10 * time.Second

// prp remembers which nodes have been seen on each of PRP's two redundant LANs (legs). A node that is attached to only
// one LAN is then not reported as lost on the other.
type prp struct {
	seen map[nodeOnLeg]bool
	// nodes returns the node table of a PRP interface. Tests replace it.
	nodes func(device int) ([]prpNode, error)
}

type nodeOnLeg struct {
	device, leg int // interfaces by their index
	node        string
}

// silent returns, for each of PRP's two redundant LANs, the nodes that were seen on that LAN before and are now seen
// only on the other. known counts, for each LAN, the live nodes that have ever been seen on it.
func (p *prp) silent(device int, nodes []prpNode) (silent map[int][]string, known map[int]int) {
	silent, known = map[int][]string{}, map[int]int{}
	seen := map[nodeOnLeg]bool{} // without the nodes that the kernel has forgotten
	for _, n := range nodes {
		gone := min(n.Legs[0].Age, n.Legs[1].Age) >= nodeSilent
		for _, leg := range n.Legs {
			at := nodeOnLeg{device, leg.Interface, n.Address}
			if seen[at] = p.seen[at] || leg.Age < nodeSilent; !seen[at] || gone {
				continue
			}
			if known[leg.Interface]++; leg.Age >= nodeSilent {
				silent[leg.Interface] = append(silent[leg.Interface], n.Address)
			}
		}
	}
	for at := range p.seen {
		if at.device != device {
			seen[at] = true
		}
	}
	p.seen = seen
	return silent, known
}

// named is the maximum number of lost nodes that a message lists.
const named = 3

// prpNodesOf returns, for each of the two ports of a PRP or HSR interface, the percentage of the other nodes that are
// no longer seen through that port.
func (l *links) prpNodesOf(use, dir string) (list []health.Observation) {
	device, ok := number(dir, "ifindex")
	if !ok || l.prp.nodes == nil {
		return nil
	}
	nodes, err := l.prp.nodes(int(device))
	if err != nil {
		return nil // the legs' link states are still reported
	}
	silent, known := l.prp.silent(int(device), nodes)
	for _, leg := range lowers(dir) {
		index, _ := number(l.port(leg), "ifindex")
		all, lost := known[int(index)], silent[int(index)]
		if all == 0 {
			continue
		}
		slices.Sort(lost)
		o := health.Observation{
			Rule:         "prp_nodes",
			Component:    use + " leg (" + leg + ")",
			Value:        float64(100 * len(lost) / all),
			DisplayValue: fmt.Sprintf("receives from %d of %d nodes", all-len(lost), all),
		}
		if len(lost) > 0 {
			o.Text = "some nodes are seen only on the other leg"
			o.DisplayValue += ", not " + strings.Join(lost[:min(len(lost), named)], ", ")
		}
		list = append(list, o)
	}
	return list
}

// redBox returns the PRP interface that a bridge port leads to, and the PRP side of the veth pair that connects them
// (see appliance/system). It returns empty strings for a plain port.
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
