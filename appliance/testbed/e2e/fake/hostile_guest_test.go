package fake

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/e2e"
	"bumpless/appliance/testbed/protection"
	"bumpless/ha/replicated"
)

// A hostile guest forges its source address, and floods its port, QEMU's output and QEMU's monitor.
func TestE2EHostileGuestIsBounded(t *testing.T) {
	c := newFakeCluster(t, func(o *ClusterOptions) {
		o.EditSite = func(site string) string { return site + "    max_frames_per_s: 200\n" }
	})
	c.awaitFrame(hostA, 1)
	e2e.WaitFor(t, "the port's filter", func() bool { return c.shell(hostA, "nft list tables netdev") != "" })
	from := time.Now()
	c.failGuest(hostA, "prot1", protection.FakeHostile)
	for _, id := range []api.AlarmKind{api.AlarmGuestFrameRate, api.AlarmGuestFloodsHost} {
		c.status(WitnessHost, "the alarm "+fmt.Sprint(id), hasAlarm(id))
	}
	c.status(WitnessHost, "an alarm that names the forged address", warned(protection.ForgedSource))
	if forged := c.Observer.Between(protection.ForgedRef, from, time.Now()); len(forged) > 0 {
		t.Errorf("%d frames with a forged source address have reached the station bus", len(forged))
	}
	c.undisturbed(1, from) // the guest's own GOOSE passes during the flood

	kib, err := strconv.Atoi(c.shell(hostA, "du -k "+RunDir+"/bumpless/g/*/qemu.log | cut -f1"))
	if err != nil || kib == 0 || kib > 1100 {
		t.Errorf("QEMU's log has %d KiB, %v; want at most 1 MiB", kib, err)
	}
	events, err := api.ListEvents.Call(within(t), c.Client(hostA), api.EventsRequest{})
	must(t, err)
	expiries := 0
	for _, e := range events {
		if e.Kind == replicated.EventGuestWatchdog {
			expiries++
		}
	}
	if limit := 11 + int(time.Since(from)/(10*time.Second)); expiries == 0 || expiries > limit {
		t.Errorf("the guest has caused %d events; want 1 to %d", expiries, limit)
	}

	// An address that the definition lists passes, without a restart.
	c.changeSiteFile(func(site string) string { return site + "    source_macs: [" + protection.ForgedSource + "]\n" })
	_, err = c.Observer.Wait(protection.ForgedRef, time.Minute, func(Sighting) bool { return true })
	must(t, err)
	if log := c.logOf(hostA); strings.Contains(log, "prot1/"+api.AlarmGuestUnfiltered.Name) {
		t.Errorf("the filter could not always be applied: %s", log)
	}
	c.undisturbed(1, from)
}
