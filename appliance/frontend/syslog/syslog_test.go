package syslog

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/daemon/evidence/outbox"
	"bumpless/appliance/evidence/trail"
	"bumpless/appliance/frontend"
	"bumpless/appliance/frontend/feed"
	"bumpless/appliance/identity/pki"
	"bumpless/appliance/testbed/station"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// parse returns m as an independent parser reads it.
func parse(t *testing.T, m message) station.SyslogMessage {
	t.Helper()
	ours, theirs := net.Pipe()
	go func() {
		defer ours.Close()
		_, _ = ours.Write(m.frame("north", "host-a")) // the parser reports a short message
	}()
	var server station.SyslogServer
	server.Receive(theirs)
	got, err := server.Messages()
	if err != nil || len(got) != 1 {
		t.Fatalf("%q is parsed as %+v, %v; want one message", m.frame("north", "host-a"), got, err)
	}
	return got[0]
}

func TestTheFieldsOfAnAlarm(t *testing.T) {
	a := api.NewAlarm(api.AlarmNoLease, api.Subject{Host: "b", Component: "x"}, "no lease")
	if got := parse(t, alarmMessage(feed.Change{State: feed.Raised, Alarm: a})); got.Severity != critical {
		t.Errorf("an urgent alarm has the severity %d; want %d", got.Severity, critical)
	}
	a.Shelved = &api.Handling{By: "eva", UntilMs: 2000, Reason: "repair"}
	got := parse(t, alarmMessage(feed.Change{Number: 7, State: feed.Shelved, Alarm: a}))
	want := map[string]string{
		"site": "north", "number": "7", "state": "shelved", "id": "host.blocked", "subject": "b/x",
		"priority": "urgent", "since": "1970-01-01T00:00:00.000Z", "user": "eva", "reason": "repair",
		"until": "1970-01-01T00:00:02.000Z",
	}
	if got.ID != "ALARM" || got.Host != "host-a" || got.Severity != notice || !maps.Equal(got.Fields, want) {
		t.Errorf("the message is %+v; want an ALARM with %v", got, want)
	}
}

func FuzzTextCannotForgeAFieldOrAMessage(f *testing.F) {
	for _, text := range []string{
		`x" state="cleared`, `a\`, `] [alarm@32473 id="x"]`, "a\n9 <1>1 - - -", "\xff\x00\u2028ä",
	} {
		f.Add(text, int64(1<<62))
	}
	f.Fuzz(func(t *testing.T, text string, ms int64) {
		a := api.NewAlarm(api.AlarmNoLease, api.Subject{Component: text}, text)
		got := parse(t, alarmMessage(feed.Change{AtMs: ms, State: feed.Raised, Alarm: a}))
		if got.Fields["subject"] != printable(text) || got.Fields["state"] != "raised" ||
			strings.ContainsAny(got.Text+got.Fields["subject"], "\n\r\x00\x1b\u2028") {
			t.Errorf("the text %q gives %+v", text, got)
		}
		parse(t, logMessage(text+".", time.Now()))
	})
}

func TestTheTextOfALogLineDoesNotChangeItsSeverity(t *testing.T) {
	for line, want := range map[string]int{
		`time=2026-03-01T14:05:00.123Z level=ERROR msg=x`:                        failure,
		`time=2026-03-01T14:05:00Z level=INFO msg=move reason="a level=ERROR b"`: informational,
		`level=WARN msg=x`: warning,
		`panic`:            informational,
	} {
		if got := logMessage(line, time.Now()).severity; got != want {
			t.Errorf("the severity of %q = %d; want %d", line, got, want)
		}
	}
}

func TestEntriesOutlastAnOutageOfTheServerAndOfTheDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		must(t, os.WriteFile(dir+"/audit", nil, 0o600)) // the trail cannot be written
		audit := trail.Open(dir+"/audit", "host-a", trail.Capacity)
		box := outbox.Open(dir, audit, dir+"/none", slog.New(slog.DiscardHandler))
		ours, theirs := net.Pipe()
		go box.Serve(theirs, outbox.Subscription{Logs: true})
		var problem atomic.Value
		s := &sender{feed: feed.NewClient(ours), Env: frontend.Env[Settings]{
			Settings: Settings{Site: "north", Host: "host-a"}, Views: frontend.NewViews(),
			Report: func(text string) { problem.Store(text) },
		}}
		conns := make(chan net.Conn, 1)
		ctx, cancel := context.WithCancel(t.Context())
		defer func() { cancel(); ours.Close(); time.Sleep(time.Minute) }()
		go s.run(ctx, func(context.Context) (net.Conn, error) {
			select {
			case conn := <-conns:
				return conn, nil
			default:
				return nil, errors.New("refused")
			}
		})
		// receive runs a server for the given time, and returns a word for each message.
		receive := func(d time.Duration) (words string) {
			client, conn := net.Pipe()
			conns <- client
			var server station.SyslogServer
			go server.Receive(conn)
			time.Sleep(d)
			messages, err := server.Messages()
			must(t, errors.Join(err, conn.Close()))
			for _, m := range messages {
				words += fmt.Sprint(m.ID, ":", m.Fields["state"], m.Fields["action"], " ")
			}
			return words
		}

		box.Update([]api.Alarm{api.NewAlarm(api.AlarmNoLease, api.Subject{}, "")})
		audit.Add(trail.Entry{Action: "login"}, trail.Source{})
		time.Sleep(time.Hour)
		const all = "ALARM:raised AUDIT:login ALIVE:unknown "
		if got := receive(timeout); got != all || problem.Load() == "" {
			t.Errorf("a short connection gets %q, and the problem is %q; want %q, and a problem",
				got, problem.Load(), all)
		}
		// That server may not have stored the entries.
		if got, want := receive(90*time.Second), all+"ALIVE:unknown "; got != want {
			t.Errorf("the next connection gets %q; want %q", got, want)
		}
		if problem.Load() != "" {
			t.Errorf("the problem %q outlasts the outage", problem.Load())
		}
		time.Sleep(time.Minute)
		box.Update(nil)
		s.Views.Set(api.View{})
		if got := receive(timeout); problem.Load() == "" || !strings.HasPrefix(got, "ALARM:cleared ALIVE:") {
			t.Errorf("the last connection gets %q, and the problem is %q; want only the new entry",
				got, problem.Load())
		}
	})
}

func TestOnlyTheConfiguredServerIsTrusted(t *testing.T) {
	dir, loopback := t.TempDir(), net.IPv4(127, 0, 0, 1)
	site, err := pki.Init(dir+"/site", "north")
	must(t, err)
	must(t, errors.Join(site.LogReceiver("logs", loopback), site.Host("host-b", loopback)))
	_, err = station.UtilityCertificate(dir+"/utility", "127.0.0.1")
	must(t, err)
	serial, err := pki.SerialOf(dir + "/site/logs.crt")
	must(t, err)
	cert, errCert := os.ReadFile(dir + "/utility/receiver.crt")
	key, errKey := os.ReadFile(dir + "/utility/receiver.key")
	must(t, errors.Join(errCert, errKey))
	for _, c := range []struct{ server, ca, name, revoked, want string }{
		{"utility/receiver", "utility", "127.0.0.1", "", "<nil>"},
		{"utility/receiver", "utility", "receiver", "", "<nil>"},
		{"utility/receiver", "utility", "other", "", "not other"},
		{"utility/receiver", "site", "127.0.0.1", "", "unknown authority"},
		{"site/logs", "utility", "127.0.0.1", "", "unknown authority"},
		{"site/logs", "site", "127.0.0.1", "", "<nil>"},
		{"site/logs", "site", "127.0.0.1", serial, "is revoked"},
		{"site/host-b", "site", "127.0.0.1", "", "want LOG"},
	} {
		pair, err := tls.LoadX509KeyPair(dir+"/"+c.server+".crt", dir+"/"+c.server+".key")
		must(t, err)
		server, err := station.ListenSyslog("127.0.0.1:0", pair)
		must(t, err)
		cas, err := os.ReadFile(dir + "/" + c.ca + "/ca.crt")
		must(t, err)
		s := sender{Env: frontend.Env[Settings]{Settings: Settings{
			Server: server.Address(), ServerName: c.name, CAs: cas, SiteCA: c.ca == "site",
			Revoked:  []string{c.revoked},
			Identity: frontend.Identity{CertPEM: string(cert), KeyPEM: string(key)},
		}}}
		conn, err := s.dial(t.Context())
		if !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("dial() with %+v = %v", c, err)
		}
		if err == nil {
			conn.Close()
		}
		must(t, server.Close())
	}
}
