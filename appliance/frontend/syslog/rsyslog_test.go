package syslog

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/frontend"
	"bumpless/appliance/frontend/feed"
	"bumpless/appliance/testbed/repo"
	"bumpless/appliance/testbed/station"
	"bumpless/image/build"
)

const rsyslogConfig = `
global(defaultNetstreamDriverCAFile="DIR/ca.crt" defaultNetstreamDriverCertFile="DIR/receiver.crt"
  defaultNetstreamDriverKeyFile="DIR/receiver.key")
module(load="imtcp" streamDriver.name="gtls" streamDriver.mode="1" streamDriver.authMode="x509/certvalid")
module(load="mmpstrucdata")
input(type="imtcp" address="127.0.0.1" port="PORT")
template(name="fields" type="string" string="%hostname% %msgid% %pri-text% %$!rfc5424-sd%\n")
action(type="mmpstrucdata")
action(type="omfile" file="DIR/received" template="fields")
`

func TestE2ELongRsyslogReadsAnAlarm(t *testing.T) {
	cache := repo.Path("out/cache/rsyslog")
	root, err := build.Unpack(t.Context(), cache, "bookworm", func(string) {}, "rsyslog-gnutls")
	must(t, err)
	dir := t.TempDir() + "/utility"
	_, err = station.UtilityCertificate(dir, "127.0.0.1")
	must(t, err)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	must(t, l.Close())
	config := strings.NewReplacer("DIR", dir, "PORT", fmt.Sprint(l.Addr().(*net.TCPAddr).Port)).Replace(rsyslogConfig)
	must(t, os.WriteFile(dir+"/conf", []byte(config), 0o600))
	libraries := root + "/usr/lib/x86_64-linux-gnu"
	server := exec.Command(root+"/lib/x86_64-linux-gnu/ld-linux-x86-64.so.2", "--library-path",
		libraries+":"+root+"/lib/x86_64-linux-gnu",
		root+"/usr/sbin/rsyslogd", "-n", "-iNONE", "-f", dir+"/conf", "-M", libraries+"/rsyslog")
	server.Stderr = os.Stderr
	must(t, server.Start())
	defer func() { _, _ = server.Process.Kill(), server.Wait() }() // the error only states that it was killed

	read := func(name string) string {
		text, _ := os.ReadFile(filepath.Join(dir, name)) // the server's file appears later
		return string(text)
	}
	await := func(what string, ok func() bool) {
		for end := time.Now().Add(time.Minute); !ok(); time.Sleep(100 * time.Millisecond) {
			if time.Now().After(end) {
				t.Fatalf("no %s within a minute: %v; the server has written %q", what, err, read("received"))
			}
		}
	}
	s := sender{Env: frontend.Env[Settings]{Settings: Settings{
		Server: l.Addr().String(), ServerName: "receiver", CAs: []byte(read("ca.crt")),
		Identity: frontend.Identity{CertPEM: read("receiver.crt"), KeyPEM: read("receiver.key")},
	}}}
	var conn net.Conn
	await("connection", func() bool { conn, err = s.dial(t.Context()); return err == nil })
	defer conn.Close()
	const subject = `a\"] ä`
	a := api.NewAlarm(api.AlarmNoLease, api.Subject{Component: subject}, "no lease")
	_, err = conn.Write(alarmMessage(feed.Change{State: feed.Raised, Alarm: a}).frame("north", "host-a"))
	must(t, err)
	var line string
	await("message", func() (found bool) {
		_, line, _ = strings.Cut(read("received"), "host-a ALARM daemon.crit ")
		line, _, found = strings.Cut(line, "\n")
		return found
	})
	var data map[string]map[string]string
	must(t, json.Unmarshal([]byte(line), &data))
	if got := data["alarm@32473"]; got["subject"] != subject || got["id"] != string(a.ID) || got["state"] != "raised" {
		t.Errorf("rsyslog has read the fields %v; want the subject %q", got, subject)
	}
}
