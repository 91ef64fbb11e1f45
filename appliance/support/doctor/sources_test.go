package doctor

import (
	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/identity/pki"
	"bumpless/watchdog/device"
	"context"
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// wantAlarms checks the alarms that the daemon raises for the findings.
func wantAlarms(t *testing.T, found []Finding, want ...string) {
	t.Helper()
	c := check{run: func(context.Context) []Finding { return found }}
	alarms, err := Source{func() check { return c }}.Read(t.Context())
	var got []string
	for _, a := range alarms {
		got = append(got, string(a.Priority)+" "+a.Key().String())
	}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("Read() = %q, %v; want %q", got, err, want)
	}
}

func TestAnUnsynchronisedClockIsAnAlarmOnlyIfNTPIsConfigured(t *testing.T) {
	var site config.Site
	wantAlarms(t, evaluateSynchronisation(site, false))
	site.Management.NTP = []string{"10.4.0.9"}
	wantAlarms(t, evaluateSynchronisation(site, false), "low clock.unsynchronised")
	wantAlarms(t, evaluateSynchronisation(site, true))
	site.PTP.Client = true
	wantAlarms(t, evaluateSynchronisation(site, false))
}

func TestSoftdogRaisesAnAlarm(t *testing.T) {
	found := evaluateSoftdog(device.Description{Identity: "Software Watchdog"})
	expect(t, found, "warning softdog")
	wantAlarms(t, found, "low host.equipment softdog")
	wantAlarms(t, evaluateSoftdog(device.Description{Identity: "iTCO_wdt"}))
}

func TestFaultsOfAnApplianceAreAlarms(t *testing.T) {
	dir := t.TempDir()
	wantAlarms(t, checkAppliance(dir+"/missing"))
	for _, cause := range []api.AlarmCause{api.AlarmNoFirewall, api.AlarmNoRoute} {
		if err := os.WriteFile(cause.FileIn(dir), []byte("no "+cause.Name), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	expect(t, checkAppliance(dir), "warning no firewall", "warning no route")
	wantAlarms(t, checkAppliance(dir), "high host.setup firewall", "high host.setup route")
}

func TestCertificatesRaiseAlarms(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := machine{self: config.Host{Name: "a"}}
		m.site.PKIDir = t.TempDir()
		wantAlarms(t, m.checkCertificates(t.Context()), "high certificate.validity unreadable")
		ca, err := pki.Init(m.site.PKIDir, "north")
		if err == nil {
			err = ca.Host("a")
		}
		if err != nil {
			t.Fatal(err)
		}
		wantAlarms(t, m.checkCertificates(t.Context()))
		time.Sleep(100 * 365 * 24 * time.Hour)
		wantAlarms(t, m.checkCertificates(t.Context()),
			"high certificate.validity a.crt/expired", "high certificate.validity ca.crt/expired")
	})
}
