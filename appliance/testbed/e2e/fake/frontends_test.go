package fake

import (
	"path/filepath"
	"slices"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/identity/pki"
	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/station"
)

// await calls check until it returns nil, and fails the test with its last error after two minutes.
func await(t *testing.T, check func() error) {
	t.Helper()
	err := check()
	for end := time.Now().Add(2 * time.Minute); err != nil && time.Now().Before(end); err = check() {
		time.Sleep(200 * time.Millisecond)
	}
	must(t, err)
}

func TestE2EAnAlarmHasOneIDOnEveryChannel(t *testing.T) {
	c := newFakeCluster(t)
	dir := filepath.Join(c.Options().Dir, "centre")
	centre, err := station.NewCentre(dir, StationAddress, "test-bed", threeHosts)
	must(t, err)
	defer centre.Close()
	ca, err := pki.Open(c.PKIDir())
	must(t, err)
	must(t, ca.Operator("prometheus", api.Viewer))
	c.changeSiteFile(func(s string) string { return s + centre.Config(dir) })
	var w *station.Watcher
	await(t, func() error {
		link, err := api.GetWebLink.Call(t.Context(), c.Client(hostA), api.Nothing{})
		if err == nil {
			w, err = centre.Watch(t.Context(), hostA, c.Bed.Host(hostA).Management(), link.Link,
				filepath.Join(c.PKIDir(), "prometheus.crt"))
		}
		return err
	})
	defer w.Close()

	const alarm = "lan.path-lost " + hostB + "/lan-b"
	for _, pulled := range []bool{true, false} {
		must(t, map[bool]func(host, lan string) error{true: c.Bed.Cut, false: c.Bed.Heal}[pulled](hostB, LANB))
		for _, channel := range w.Channels() {
			await(t, func() error { return channel.Expect(t.Context(), alarm, pulled) })
		}
	}
	texts, err := w.Gateway.Decode(t.Context(), filepath.Join(dir, "mms.pcap"))
	if err != nil || !slices.Contains(texts, "lan.path-lost;"+hostB+"/lan-b;high") {
		t.Errorf("tshark finds %q, %v; want the alarm's id and nothing malformed", texts, err)
	}
}
