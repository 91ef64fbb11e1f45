package frontends

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"reflect"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/monitor/alarm"
	"bumpless/appliance/frontend"
	"bumpless/appliance/identity/pki"
	"bumpless/ha/replicated"
)

func TestTheSyslogProcessGetsTheRevocationsAndNoKeyOfTheSite(t *testing.T) {
	dir := t.TempDir()
	ca, err := pki.Init(dir, "north")
	if err != nil {
		t.Fatal(err)
	}
	err = errors.Join(ca.Host("a"), ca.Operator("eva", api.Engineer), syscall.Mkfifo(dir+"/pipe", 0o600))
	if err != nil {
		t.Fatal(err)
	}
	d := Deps{Self: "a", Revocations: func() replicated.Revocations { return replicated.Revocations{{Serial: "1f"}} }}
	site := config.Site{PKIDir: dir, StateDir: dir}
	site.Management.Syslog.Server = "logs.example:6514"
	first, err := d.syslogSettings(site)
	if err != nil || !first.SiteCA || fmt.Sprint(first.Revoked) != "[1f]" || first.ServerName != "logs.example" {
		t.Errorf("syslogSettings() = %+v, %v; want the site's CA and its revocations", first, err)
	}
	if second, _ := d.syslogSettings(site); !reflect.DeepEqual(first, second) {
		t.Error("the settings change by themselves, so the process would be restarted")
	}
	for want, c := range map[string]config.Syslog{
		"a.crt and its key file: their key gives rights":   {CertFile: dir + "/a.crt", KeyFile: dir + "/a.key"},
		"eva.crt and its key file: their key gives rights": {CertFile: dir + "/eva.crt", KeyFile: dir + "/eva.key"},
		"no PEM certificate":                               {CAFile: dir + "/a.key"},
		"not a regular file":                               {CAFile: dir + "/pipe"},
	} {
		site.Management.Syslog = c
		if _, err := d.syslogSettings(site); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("syslogSettings(%+v) = %v; want %q", c, err, want)
		}
	}
}

func TestAWebhooksTokenIsOneWord(t *testing.T) {
	var site config.Site
	site.Management.Webhook = config.Webhook{URL: "https://receiver", TokenFile: t.TempDir() + "/token"}
	for token, valid := range map[string]bool{"secret\n": true, "": false, "secret\nHost: x": false} {
		if err := os.WriteFile(site.Management.Webhook.TokenFile, []byte(token), 0o600); err != nil {
			t.Fatal(err)
		}
		_, _, err := webhookSpec(Deps{}).Settings(site, config.Host{})
		if (err == nil) != valid || strings.Contains(fmt.Sprint(err), "secret") {
			t.Errorf("the token %q gives the error %v", token, err)
		}
	}
}

func TestATestAlarmReportsEachChannelAndEndsByItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := slog.New(slog.DiscardHandler)
		runner := func(name string, delivers bool) *Runner {
			spec := Spec{Name: name, Delivers: func() bool { return delivers }}
			return &Runner{Deps: Deps{Self: "a"}, Spec: spec, enabled: name != "off"}
		}
		tester := &Tester{
			Self: "a", Alarms: alarm.NewRegistry("a", log), Others: func() []string { return []string{"b"} },
			Peer:    func(string) api.Conn { return api.NewMux(log).As(api.Anonymous) },
			Runners: []*Runner{runner("page", false), runner("fast", true), runner("slow", true), runner("off", true)},
		}
		test := func(r api.AlarmTestRequest) (states string) {
			result, err := tester.test(t.Context(), api.Caller{Name: "eva"}, r)
			for _, c := range result.Channels {
				states += fmt.Sprintf("%s/%s:%s ", c.Host, c.Name, c.State)
			}
			return fmt.Sprint(states, err, len(tester.Alarms.List()))
		}
		if got := test(api.AlarmTestRequest{ForMs: 1 << 62}); !strings.HasSuffix(got, "5s to 10m0s 0") {
			t.Errorf("an endless test gives %q; want a refusal, and no alarm", got)
		}
		want := "a/page:configured a/fast:configured a/slow:configured b/:failed <nil> 0"
		if got := test(api.AlarmTestRequest{DryRun: true}); got != want {
			t.Errorf("a dry run gives %q; want %q", got, want)
		}
		time.AfterFunc(time.Second, func() {
			subject := tester.Alarms.List()[0].Subject
			tester.Runners[1].tested(frontend.Test{Subject: subject, State: api.ChannelDelivered})
			tester.Runners[2].tested(frontend.Test{Subject: api.Subject{Host: "b"}, State: api.ChannelDelivered})
			for _, r := range tester.Runners {
				r.tested(frontend.Test{Subject: subject, State: api.ChannelTaken})
			}
		})
		want = "a/page:taken a/fast:delivered a/slow:waiting b/:failed <nil> 1"
		if got := test(api.AlarmTestRequest{}); got != want {
			t.Errorf("a test gives %q; want %q", got, want)
		}
		if time.Sleep(api.DefaultAlarmTest); len(tester.Alarms.List()) != 0 {
			t.Errorf("the alarms after the test are %v; want none", tester.Alarms.List())
		}
	})
}
