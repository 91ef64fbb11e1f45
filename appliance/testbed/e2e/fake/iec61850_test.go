package fake

import (
	"crypto/tls"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/identity/pki"
	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/e2e"
	"bumpless/appliance/testbed/station"
	"bumpless/iec61850/ether"
	"bumpless/iec61850/goose"
	"bumpless/iec61850/mms/server"
	"bumpless/iec61850/model"
	"bumpless/iec61850/scl"
)

// gateway connects to a host's IEC 61850 server, and waits until the server has the state of the site.
func (c *fakeCluster) gateway(host string, port int, secure *tls.Config, block int) (g *station.Gateway) {
	c.t.Helper()
	e2e.WaitFor(c.t, "the IEC 61850 server of "+host, func() bool {
		var err error
		g, err = station.DialGateway(fmt.Sprint(c.Bed.Host(host).Management(), ":", port), secure, block)
		if err != nil {
			return false
		}
		if _, err = g.Alarms(); err != nil {
			g.Close()
		}
		return err == nil
	})
	c.t.Cleanup(func() { g.Close() })
	return g
}

// awaitPoint waits until an object such as "LCCH1.ChLiv" has the value with good quality.
func (c *fakeCluster) awaitPoint(g *station.Gateway, name string, want bool) {
	c.t.Helper()
	e2e.WaitFor(c.t, fmt.Sprint(name, " to be ", want), func() bool {
		v, err := g.Read(g.Domain + "/" + strings.Replace(name, ".", "$ST$", 1))
		must(c.t, err)
		return v.Elements[0].Bool == want && model.QualityOf(v.Elements[1]) == model.Good
	})
}

// browse reads everything, as an engineering tool does.
func browse(t *testing.T, g *station.Gateway) {
	_, err := g.Identify()
	must(t, err)
	names, err := g.Variables(g.Domain)
	must(t, err)
	for _, name := range names {
		if !strings.Contains(name, "$") {
			kind, typeErr := g.Type(g.Domain + "/" + name)
			v, err := g.Read(g.Domain + "/" + name)
			must(t, errors.Join(typeErr, err, kind.Check(v)))
		}
	}
	sets, err := g.DataSets(g.Domain)
	must(t, err)
	for _, set := range sets {
		_, err := g.ReadDataSet(g.Domain + "/" + set)
		must(t, err)
	}
}

func TestE2ELongAGatewaySeesAlarmsAndDrainsAServer(t *testing.T) {
	c := newFakeCluster(t, supervisedBay(func(s string) string { return s }))
	c.everyHostShows(api.GroupProtected, "running")
	dir := filepath.Join(c.Options().Dir, "utility")
	utility, err := pki.Init(dir, "utility")
	must(t, err)
	must(t, utility.Operator("gateway", api.Viewer))
	certificate, err := tls.LoadX509KeyPair(dir+"/gateway.crt", dir+"/gateway.key")
	must(t, err)
	secure := &tls.Config{Certificates: []tls.Certificate{certificate}, InsecureSkipVerify: true}
	c.changeSiteFile(func(s string) string {
		return s + "management:\n  iec61850: {enabled: true, plain: true, client_ca_file: " + dir + "/ca.crt, " +
			"drain_clients: [gateway], goose: {enabled: true}}\n"
	})
	g, plain := c.gateway(hostA, 3782, secure, 1), c.gateway(WitnessHost, 102, nil, 1)
	browse(t, g)
	for _, name := range []string{
		"LCCH1.ChLiv", "LCCH2.ChLiv", "LCCH3.ChLiv", "LGOS2.St", "GuestGGIO2.Ind1", "HostGGIO2.Ind2",
	} {
		c.awaitPoint(g, name, true)
	}

	// The stream on the station bus is the stream that the ICD file describes.
	streams, err := scl.Published(strings.NewReader(c.expect("<SCL ", hostA, "site", "export", "icd")), "BUMPLESS1")
	must(t, err)
	bus, err := ether.Open(Port(hostA, Bus), goose.EtherType)
	must(t, err)
	defer bus.Close()
	awaitFrame := func(what string, ok func(goose.PDU) bool) {
		t.Helper()
		for end := time.Now().Add(time.Minute); ; {
			e, err := bus.Receive(end)
			if err != nil {
				t.Fatalf("no frame with %s: %v", what, err)
			}
			if f, err := goose.Unmarshal(e.Payload); err == nil && f.PDU.GocbRef == streams[0].Ref && ok(f.PDU) {
				if got := (scl.Address{MAC: e.Dst, APPID: f.APPID, VLAN: e.VLAN}); got != *streams[0].Address ||
					f.PDU.ConfRev != streams[0].ConfRev {
					t.Errorf("the frame has %+v and confRev %d; the file has %+v", got, f.PDU.ConfRev, streams[0])
				}
				return
			}
		}
	}
	awaitFrame("a redundant site", func(p goose.PDU) bool { return p.AllData[0].Bool })

	const cable = "lan.path-lost host-a/lan-b"
	awaitChange := func(change string) {
		t.Helper()
		for _, g := range []*station.Gateway{g, plain} {
			e2e.WaitFor(t, change+" from "+g.Domain, func() bool {
				changes, err := g.AlarmChanges()
				must(t, err)
				return slices.Contains(changes, change)
			})
		}
	}
	must(t, c.Bed.Cut(hostA, LANB))
	awaitChange("raised " + cable)
	c.awaitPoint(g, "LCCH2.ChLiv", false)
	awaitFrame("a site that is not redundant", func(p goose.PDU) bool { return !p.AllData[0].Bool })
	must(t, c.Bed.Heal(hostA, LANB))
	awaitChange("cleared " + cable)

	// The servers' own frames do not pass for the frames of a guest that has fallen silent.
	c.failGuest(hostB, "prot2", syscall.SIGSTOP)
	c.awaitPoint(g, "LGOS2.St", false)
	c.awaitPoint(g, "GuestGGIO2.Ind1", false)
	const drain = "/HostGGIO1$CO$SPCSO1"
	if err := g.Operate(g.Domain+drain, true, time.Minute); !errors.Is(err, server.BlockedByInterlocking) {
		t.Fatalf("a drain while the partner is silent = %v; want %v", err, server.BlockedByInterlocking)
	}
	c.failGuest(hostB, "prot2", syscall.SIGCONT)
	c.everyHostShows(api.GroupProtected, "running")

	if err := plain.Operate(plain.Domain+drain, true, time.Minute); !errors.Is(err, server.NoAccessAuthority) {
		t.Errorf("a drain by a client that is not listed = %v; want %v", err, server.NoAccessAuthority)
	}
	c.expect("", hostA, "guest", "stop", guest1, "--now", "--force") // the fake QEMU cannot move a guest
	c.waitFor("is off", guest1, func(g api.Guest) bool { return len(g.MayRun) == 0 })
	must(t, g.Operate(g.Domain+drain, true, 2*time.Minute))
	c.awaitPoint(plain, "HostGGIO1.Ind3", true)
	must(t, g.Operate(g.Domain+drain, false, time.Minute))
	c.expect("gateway@iec61850", hostA, "history", "audit")

	for i, g := range []*station.Gateway{g, plain} {
		texts, err := g.Decode(t.Context(), filepath.Join(c.Options().Dir, fmt.Sprint(i, ".pcap")))
		if want := "lan.path-lost;host-a/lan-b;high"; err != nil || !slices.Contains(texts, want) {
			t.Errorf("tshark finds %q, %v; want %s", slices.Compact(slices.Sorted(slices.Values(texts))), err, want)
		}
	}

	c.expect("", hostA, "guest", "add", "--off", c.file("guest.yaml", definitionOf(3)))
	e2e.WaitFor(t, "the end of the association", func() bool {
		_, err := g.Alarms()
		return err != nil
	})
	c.awaitPoint(c.gateway(hostA, 3782, secure, 2), "GuestGGIO3.Ind2", false)
}
