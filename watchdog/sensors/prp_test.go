package sensors

import (
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"bumpless/watchdog/health"
)

func unhex(t testing.TB, text string) []byte {
	t.Helper()
	b, err := hex.DecodeString(strings.Join(strings.Fields(text), ""))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// Netlink replies of a little-endian kernel, with the layout of net/hsr/hsr_netlink.c.
const (
	nodeList = `0800 0200 07000000
		0a00 0100 525477030002 0000
		0a00 0100 001b21aabbcc 0000`
	nodeStatus = `0800 0200 07000000
		0a00 0100 525477030002 0000
		0800 0300 d2040000  0600 0600 2a00 0000  0800 0800 03000000
		0800 0400 ffffff7f  0600 0700 0000 0000  0800 0900 04000000`
)

func TestDecodeNodes(t *testing.T) {
	addresses, err := decodeNodeList(unhex(t, nodeList))
	if got, want := fmt.Sprintf("%x", addresses), "[525477030002 001b21aabbcc]"; err != nil || got != want {
		t.Errorf("decodeNodeList() = %s, %v; want %s", got, err, want)
	}
	n, err := decodeNode(unhex(t, nodeStatus))
	want := prpNode{"52:54:77:03:00:02", [2]prpLeg{{3, 1234 * time.Millisecond}, {4, 0x7fffffff * time.Millisecond}}}
	if err != nil || n != want {
		t.Errorf("decodeNode() = %+v, %v; want %+v", n, err, want)
	}
	for _, bad := range []string{"0900 0300 d204000000", "0800 0300 d204", "0300 0300"} {
		if n, err := decodeNode(unhex(t, bad)); err == nil {
			t.Errorf("decodeNode(%s) = %+v; want an error", bad, n)
		}
	}
}

func FuzzDecodeNode(f *testing.F) {
	f.Add(unhex(f, nodeList))
	f.Add(unhex(f, nodeStatus))
	f.Fuzz(func(t *testing.T, b []byte) {
		_, _ = decodeNode(b)
		if list, _ := decodeNodeList(b); len(list) > maxNodes {
			t.Errorf("%d nodes; want at most %d", len(list), maxNodes)
		}
	})
}

func TestLostNodesPerLeg(t *testing.T) {
	const a, b, fresh, old = 3, 4, time.Second, 11 * time.Second
	node := func(address string, ageA, ageB time.Duration) prpNode {
		return prpNode{address, [2]prpLeg{{a, ageA}, {b, ageB}}}
	}
	var p prp
	for i, step := range []struct {
		nodes        []prpNode
		lostA, lostB string // "[lost nodes] of <number of known nodes>"
	}{
		{
			[]prpNode{node("x", fresh, fresh), node("y", fresh, fresh), node("only-a", fresh, 1<<40)},
			"[] of 3",
			"[] of 2",
		},
		{
			[]prpNode{node("x", fresh, old), node("y", fresh, fresh), node("only-a", fresh, 1<<40)},
			"[] of 3",
			"[x] of 2",
		},
		{
			[]prpNode{node("x", fresh, old), node("y", fresh, old), node("only-a", fresh, 1<<40)},
			"[] of 3",
			"[x y] of 2",
		},
		{[]prpNode{node("x", old, old), node("y", fresh, fresh)}, "[] of 1", "[] of 1"}, // x itself is gone
	} {
		silent, known := p.silent(7, step.nodes)
		gotA, gotB := fmt.Sprintf("%v of %d", silent[a], known[a]), fmt.Sprintf("%v of %d", silent[b], known[b])
		if gotA != step.lostA || gotB != step.lostB {
			t.Errorf("step %d: leg A has lost %s, leg B %s; want %s and %s", i, gotA, gotB, step.lostA, step.lostB)
		}
	}
}

// redBoxHost is an appliance whose station bus uses PRP. The bridge is connected to the PRP interlink by a veth pair.
const redBoxHost = `
-- sys/class/net/br-bus/bridge/x --
-- sys/class/net/br-bus/lower_bus/x --
-- sys/class/net/bus/carrier --
1
-- sys/class/net/bus/ifindex --
5
-- sys/class/net/bus/iflink --
6
-- sys/class/net/bus-prp/uevent --
DEVTYPE=hsr
-- sys/class/net/bus-prp/ifindex --
7
-- sys/class/net/bus-prp/lower_bus-a/x --
-- sys/class/net/bus-prp/lower_bus-b/x --
-- sys/class/net/bus-prp/lower_inside/x --
-- sys/class/net/inside/ifindex --
6
-- sys/class/net/bus-a/ifindex --
3
-- sys/class/net/bus-a/carrier --
1
-- sys/class/net/bus-b/ifindex --
4
-- sys/class/net/bus-b/carrier --
1
`

func TestStationBusPRPLegs(t *testing.T) {
	dir := t.TempDir()
	unpack(t, redBoxHost, dir)
	l := newLinks(root(dir), func() []Link { return []Link{{Use: "station bus", Interface: "br-bus", Bus: true}} })
	age := time.Second
	l.prp.nodes = func(device int) ([]prpNode, error) {
		return []prpNode{{"52:54:77:03:00:02", [2]prpLeg{{3, time.Second}, {4, age}}}}, nil
	}
	read := func() []string {
		list, err := l.Read(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return strings.Split(formatReading(health.Reading{Source: "links", Observations: list}), "\n")
	}
	read()
	age = time.Minute
	got := read()
	for _, want := range []string{
		`links: prp_nodes "station bus leg (bus-a)" 0`,
		`links: prp_nodes "station bus leg (bus-b)" 100 some nodes are seen only on the other leg`,
		`links: lan_link "station bus leg (bus-b)" 0`,
		`links: bus_link "station bus (br-bus)" 0`,
	} {
		if !slices.ContainsFunc(got, func(line string) bool { return strings.HasPrefix(line, want) }) {
			t.Errorf("Read() = %s; want %s", strings.Join(got, "\n"), want)
		}
	}
}
