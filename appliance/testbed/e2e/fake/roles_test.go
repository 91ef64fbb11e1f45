package fake

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/api/rpc"
	"bumpless/appliance/cli/commands"
	"bumpless/appliance/identity/pki"
	. "bumpless/appliance/testbed"
)

// accounts defines two users whose password is "correct horse".
const accounts = `access: {notice: [Authorised use only.]}
users:
  - name: olga
    role: OPERATOR
    password: pbkdf2-sha256:1000:MDEyMzQ1Njc4OWFiY2RlZg:cBg8D2DungRB9k76szThf5ehfyBz991ay6PT8Srwk4M
  - name: alice
    role: ENGINEER
    password: pbkdf2-sha256:1000:MDEyMzQ1Njc4OWFiY2RlZg:cBg8D2DungRB9k76szThf5ehfyBz991ay6PT8Srwk4M
`

func TestE2EUsersGetNoMoreThanTheirRoles(t *testing.T) {
	c := newFakeCluster(t, func(o *ClusterOptions) {
		partners(o)
		o.EditSite = func(s string) string {
			return strings.ReplaceAll(s, "    role: server\n",
				"    role: server\n    networks: {process: "+BusBridge+"}\n") + accounts
		}
	})
	c.settled()
	c.awaitFrame(hostB, 2)
	c.plugInLaptop(LANA)
	c.issue("olga", api.Operator)
	everyEndpointWithEveryCertificate(t, c)
	anOperatorEdits(t, c)
	anOperatorsSessionsEnd(t, c)
	anOperatorAtTheConsoleGuesses(t, c)
}

// everyEndpointWithEveryCertificate sends a body with an unknown field, so nothing is executed, and status 400 means
// that the caller was authorised.
func everyEndpointWithEveryCertificate(t *testing.T, c *fakeCluster) {
	a, err := pki.Open(c.PKIDir())
	must(t, err)
	want := map[string]string{
		hostB:       api.ServerRole,
		WitnessHost: api.WitnessRole,
		"no-member": "",
		"relay1":    "",
		"revoked":   "",
		"ended":     "",
		"not-begun": "",
		"foreign":   "",
	}
	for _, role := range pki.Roles {
		must(t, a.Operator(strings.ToLower(role), role))
		want[strings.ToLower(role)] = role
	}
	must(t, a.Host("no-member"))
	must(t, a.Relay("relay1"))
	must(t, a.Operator("revoked", api.Engineer))
	a.Now = func() time.Time { return time.Now().AddDate(-11, 0, 0) }
	must(t, a.Operator("ended", api.Engineer))
	a.Now = func() time.Time { return time.Now().AddDate(0, 0, 2) }
	must(t, a.Operator("not-begun", api.Engineer))
	otherDir := t.TempDir()
	other, err := pki.Init(otherDir, "other")
	must(t, err)
	must(t, other.Operator("foreign", api.Engineer))
	must(t, Run("cp", filepath.Join(otherDir, "foreign.crt"), filepath.Join(otherDir, "foreign.key"), c.PKIDir()))
	c.revoke("revoked", api.RevokeRequest{})
	for _, owner := range slices.Sorted(maps.Keys(want)) {
		config := c.tlsOf(owner)
		config.ServerName = hostA
		client := &http.Client{Transport: &http.Transport{TLSClientConfig: config}, Timeout: 10 * time.Second}
		var in, wrong []string
		for _, route := range api.Routes() {
			endpoint := route.Name
			let := false
			if r, err := client.Post(fmt.Sprintf("https://%s:%d/v1/%s", Address(1, LANA), apiPort, endpoint), "",
				strings.NewReader(`{"no_such_field":1}`)); err == nil {
				var refusal api.Refusal
				_ = json.NewDecoder(r.Body).Decode(&refusal)
				r.Body.Close()
				let = r.StatusCode != http.StatusForbidden
				if let && r.StatusCode != http.StatusBadRequest {
					t.Errorf("%s, %s: %s", owner, endpoint, r.Status)
				}
			}
			if let {
				in = append(in, endpoint)
			}
			if let != slices.Contains(route.Roles, want[owner]) {
				wrong = append(wrong, endpoint)
			}
		}
		t.Logf("%-10s %2d of %d endpoints", owner, len(in), len(api.Routes()))
		if len(wrong) > 0 {
			t.Errorf("%s: wrong authorization for %d endpoints: %v", owner, len(wrong), wrong)
		}
	}
}

// An OPERATOR must not gain privileges by editing a guest that an ENGINEER has defined.
func anOperatorEdits(t *testing.T, c *fakeCluster) {
	olga := c.as("olga", hostA)
	edit := func(old, new string) error {
		d, err := api.GetDefinition.Call(within(t), olga, api.GuestNameRequest{Guest: "prot1"})
		must(t, err)
		if !strings.Contains(d.Text, old) {
			t.Fatalf("the definition has no %q:\n%s", old, d.Text)
		}
		_, err = api.EditGuest.Call(within(t), olga, api.GuestRequest{
			Guest: "prot1", File: "f", PrevIndex: d.Index, Definition: strings.Replace(d.Text, old, new, 1),
		})
		return err
	}
	apply := func(old, new string) error {
		site, err := api.GetConfig.Call(within(t), olga, api.Nothing{})
		must(t, err)
		_, err = api.ApplyConfig.Call(within(t), olga,
			api.ApplyConfigRequest{Text: strings.Replace(site.Text, old, new, 1)})
		return err
	}
	for _, tt := range []struct{ what, old, new string }{
		{"root in the guest", "cmdline: ", "cmdline: rdinit=/bin/sh "},
		{"a port in another network", "budget_ms:",
			"ports: [{network: process, mac: \"52:54:00:00:09:01\"}]\nbudget_ms:"},
		{"a TPM's emulator that runs as root", "budget_ms:", "tpm: true\nbudget_ms:"},
		{"a budget of 10 minutes", "budget_ms: 1200", "budget_ms: 600000"},
		{"no partner, so that no ENGINEER has to force it", "redundancy_group: main\n", ""},
	} {
		wantRefusal(t, "an OPERATOR gives the guest "+tt.what, edit(tt.old, tt.new), "permission-denied")
	}
	wantRefusal(t, "an OPERATOR promotes herself",
		apply("name: olga\n    role: OPERATOR", "name: olga\n    role: ENGINEER"), "permission-denied")
	must(t, edit("budget_ms:", "autostart: false\nbudget_ms:"))
	must(t, apply("autostart: false", "autostart: true"))
}

func wantRefusal(t *testing.T, what string, err error, code string) {
	t.Helper()
	if r := (*api.Refusal)(nil); !errors.As(err, &r) || r.Code != code {
		t.Errorf("%s: got %v; want the refusal %s", what, err, code)
	}
}

func anOperatorsSessionsEnd(t *testing.T, c *fakeCluster) {
	olga := c.as("olga", hostA)
	attach := func(meanwhile func()) error {
		var once sync.Once
		return api.WatchConsole.Call(within(t), olga, api.ConsoleRequest{Guest: "prot1"},
			func(api.ConsoleLine) { once.Do(meanwhile) })
	}
	wantRefusal(t, "an administrator ends a session through another host", attach(func() {
		c.expect("guest/console", hostB, "user", "list")
		c.expect("olga", hostB, "user", "disconnect", "olga")
	}), api.SessionEnded)

	admin := c.as("secadm", hostB)
	site, err := api.GetConfig.Call(within(t), admin, api.Nothing{})
	must(t, err)
	_, err = api.ApplyConfig.Call(within(t), admin,
		api.ApplyConfigRequest{Text: strings.Replace(site.Text, "idle_timeout_s: 900", "idle_timeout_s: 1", 1)})
	must(t, err)
	wantRefusal(t, "a session is idle", attach(func() {}), api.SessionEnded)
}

func anOperatorAtTheConsoleGuesses(t *testing.T, c *fakeCluster) {
	port := c.Console(hostA)
	enter := func(line, want string) {
		t.Helper()
		_, err := port.WriteString(line + "\r")
		must(t, errors.Join(err, port.SetReadDeadline(time.Now().Add(time.Minute))))
		for got, b := "", make([]byte, 4096); !strings.Contains(got, want); {
			n, err := port.Read(b)
			if got += string(b[:n]); err != nil {
				t.Fatalf("after %q the console printed %q, %v; want %q", line, got, err, want)
			}
		}
	}
	logIn := func(name, password, want string) {
		t.Helper()
		enter(name, "Password: ")
		enter(password, want)
	}
	const prompt = "Authorised use only.\r\nhost-a login: "
	for range 5 {
		logIn("alice", "a guess", prompt)
		logIn("olga", "correct horse", "host-a> ")
		enter("exit", prompt)
	}
	logIn("alice", "correct horse", prompt)
	logIn("olga", "correct horse", "host-a> ")
	enter("guest stop prot1 --force", "olga has the role OPERATOR: --force needs the role ENGINEER")
	c.status(hostB, "the alarm login.locked", func(s api.Status) bool {
		return slices.ContainsFunc(s.Alarms, func(a api.Alarm) bool { return a.ID == api.AlarmLoginLocked })
	})

	// An appliance's console connects like this.
	var out strings.Builder
	conn := rpc.NewLocalClientAs(c.Socket(hostA), api.Caller{Name: "olga", Role: api.Operator})
	status := commands.Run(within(t), conn, &out, []string{"drill", "failover", "prot3", "--force"})
	if want := "olga has the role OPERATOR"; status != commands.Refused || !strings.Contains(out.String(), want) {
		t.Errorf("drill failover --force = status %d, %q; want it refused with %q", status, &out, want)
	}
}
