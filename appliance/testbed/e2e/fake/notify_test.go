package fake

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/e2e"
	"bumpless/appliance/testbed/station"
)

func TestE2ELongAlarmsReachSyslogAndAWebhookOverAnOutageAndARestart(t *testing.T) {
	c := newFakeCluster(t)
	c.settled()
	utility := filepath.Join(c.Options().Dir, "utility")
	certificate, err := station.UtilityCertificate(utility, StationAddress)
	must(t, err)
	var logs *station.SyslogServer
	var hook *station.WebhookServer
	listen := func() {
		logs, err = station.ListenSyslog(StationAddress+":6514", certificate)
		must(t, err)
		hook, err = station.ListenWebhook(StationAddress+":8443", certificate, "secret")
		must(t, err)
	}
	closeBoth := func() { logs.Close(); hook.Close() }
	received := func(host, change string) {
		t.Helper()
		e2e.WaitFor(t, fmt.Sprintf("%q from %s on both channels", change, host), func() bool {
			changes, err := logs.AlarmChanges(host)
			must(t, err)
			return slices.Contains(changes, change) && slices.Contains(hook.AlarmChanges(host), change)
		})
	}
	listen()
	defer closeBoth()
	c.expect("no channel is configured", hostA, "alarm", "test", "--dry-run")
	c.changeSiteFile(func(s string) string {
		return s + fmt.Sprintf("management:\n  syslog: {server: %q, ca_file: %s/ca.crt}\n"+
			"  webhook: {url: %q, ca_file: %[2]s/ca.crt, token_file: %[4]s}\n",
			logs.Address(), utility, hook.URL, c.file("token", "secret\n"))
	})

	var line struct{ Test api.AlarmTestResult }
	must(t, json.Unmarshal([]byte(c.expect("delivered", hostB, "alarm", "test", "--for", "10s", "--json")), &line))
	if len(line.Test.Channels) != 2*len(c.Options().Hosts) {
		t.Errorf("the channels are %+v; want two on each host", line.Test.Channels)
	}
	c.expect("would", hostB, "host", "drain", hostA, "--dry-run")
	for _, host := range c.Options().Hosts {
		received(host, "raised alarm.test "+line.Test.Subject.String())
		received(host, "cleared alarm.test "+line.Test.Subject.String())
	}

	c.expect("alarm/cleared", hostA, "history", "audit", "--category", "alarm")

	// An alarm comes and goes while no receiver listens, and then the daemon dies.
	closeBoth()
	must(t, c.Halt(within(t), hostA, guest1))
	c.status(hostA, "the halt", hasAlarm(api.AlarmGuestDown))
	c.status(hostA, "the outage", warned("syslog of host host-a does not work"))
	c.expect("", hostA, "alarm", "ack", string(api.AlarmGuestDown))
	out, err := c.cli(hostA, "alarm", "test", "--for", "5s")
	if t.Log(out); err == nil || strings.Count(out, " failed ") != len(line.Test.Channels) {
		t.Errorf("alarms --test without receivers = %v; want every channel to fail", err)
	}
	c.expect("", hostA, "guest", "restart", guest1)
	c.status(hostA, "the end of the halt", func(s api.Status) bool { return !hasAlarm(api.AlarmGuestDown)(s) })
	time.Sleep(2 * time.Second) // the outbox is saved once a second
	c.restart(hostA)
	listen()
	received(hostA, "raised guest.down "+guest1)
	received(hostA, "cleared guest.down "+guest1)
	e2e.WaitFor(t, "the acknowledgement, and the audit entries in order", func() bool {
		messages, err := logs.Messages()
		must(t, err)
		var last, starts, acknowledged int
		for _, m := range slices.DeleteFunc(messages, func(m station.SyslogMessage) bool { return m.Host != hostA }) {
			if n, _ := strconv.Atoi(m.Fields["number"]); m.ID == "AUDIT" {
				if last != 0 && n != last+1 {
					t.Fatalf("audit entry %d follows entry %d", n, last)
				}
				last = n
			}
			if m.Fields["action"] == "daemon/start" && m.Fields["number"] != "1" {
				starts++
			}
			if m.Fields["state"] == "acknowledged" && m.Fields["user"] != "" {
				acknowledged++
			}
		}
		return starts > 0 && acknowledged > 0
	})
	c.status(hostA, "the end of the outage", func(s api.Status) bool { return !hasAlarm(api.AlarmFrontendFailed)(s) })
}
