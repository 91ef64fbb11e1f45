package api_test

import (
	"crypto/tls"
	"encoding/json"
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"bumpless/appliance/api"
	"bumpless/appliance/api/rpc"
	"bumpless/appliance/config"
	"bumpless/appliance/identity/pki"
	"bumpless/migrate/link"
)

// effectsOfRole repeats the rights of the roles other than ENGINEER, so that a slip in effectRules fails a test.
var effectsOfRole = map[string]string{
	api.Viewer:          "read own-password",
	api.RoleManager:     "read own-password accounts",
	api.SecurityAuditor: "read own-password annotate audit",
	api.SecurityAdmin:   "read own-password accounts administer audit configure",
	api.Installer:       "read own-password membership install",
	api.Operator:        "read own-password annotate operate interrupt access membership configure",
}

// engineersOnly lists requests that cause split brain, leave a bay unprotected, change a guest's system or reach host
// files, whatever effect they declare.
var engineersOnly = []string{
	"cluster/recover", "host/confirm-off", "drill/run-disruptive", "backup/restore", "guest/add",
	"guest/remove", "guest/set-firmware", "image/upload", "image/create-disks", "backup/delete",
	"disk/delete", "console/command", "pki/issue",
}

func mayRequest(role string, r *api.Route, dangerous bool) bool {
	switch {
	case r.Effect == api.EffectInternal || r.Effect == api.EffectLogIn:
		return false
	case role == api.Engineer:
		return true
	case dangerous || slices.Contains(engineersOnly, r.Name):
		return false
	}
	return slices.Contains(strings.Fields(effectsOfRole[role]), string(r.Effect))
}

func must[T any](t *testing.T) func(T, error) T {
	return func(v T, err error) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

// The test sends every request, with and without each dangerous field, as a user of every role and by every way in.
func TestEveryEndpointRoleAndWayIn(t *testing.T) {
	dir := must[string](t)(os.MkdirTemp("", "bl-")) // t.TempDir is too long for a socket
	defer os.RemoveAll(dir)
	ca := must[*pki.Authority](t)(pki.Init(dir, "north"))
	errs := []error{ca.Host("host-a", net.IPv4(127, 0, 0, 1))}
	var site config.Site
	for _, role := range pki.Roles {
		name := strings.ToLower(role)
		errs = append(errs, ca.Operator(name, role), ca.Operator("former-"+name, api.Engineer))
		site.Users = append(site.Users, config.User{Name: "former-" + name, Role: role})
	}
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
	tlsOf := func(name string) *tls.Config {
		at := filepath.Join(dir, name)
		return must[*tls.Config](t)(link.Files{Cert: at + ".crt", Key: at + ".key", CA: dir + "/ca.crt"}.Load())
	}

	log := slog.New(slog.DiscardHandler)
	mux := api.NewMux(log)
	mux.SetConfig(config.NewLive(site))
	mux.HandleEverything()
	server, socket := rpc.NewServer("host-a", mux, log), filepath.Join(dir, "api.sock")
	defer server.Close()
	network := must[net.Listener](t)(net.Listen("tcp", "127.0.0.1:0"))
	go server.Serve(network, tlsOf("host-a"))
	go server.Serve(must[net.Listener](t)(net.Listen("unix", socket)), nil)
	remote := func(name string) api.Conn {
		return rpc.NewClient("host-a", []string{"127.0.0.1"}, network.Addr().(*net.TCPAddr).Port, tlsOf(name))
	}

	walk := func(way string, conn api.Conn, user api.Caller) {
		for _, r := range api.Routes() {
			for field, value := range map[string]string{
				"": "", "force": "true", "absent": `["host-b"]`, "discard_disks": "true",
			} {
				request := "{}"
				if field != "" {
					if !r.HasField(field) || r == api.Revoke.Route { // its handler decides what force overrides
						continue
					}
					request = `{"` + field + `":` + value + `}`
				}
				var got api.Caller
				var refusal *api.Refusal
				response, err := conn.Call(t.Context(), r, []byte(request))
				switch want := mayRequest(user.Role, r, field != ""); {
				case want && (err != nil || json.Unmarshal(response, &got) != nil || got != user):
					t.Errorf("%s, %s %s: the handler got %+v, error %v; want %+v", way, r.Name, request, got, err, user)
				case !want && (!errors.As(err, &refusal) || refusal.Code != "permission-denied"):
					t.Errorf("%s, %s %s as %s = %v; want permission-denied", way, r.Name, request, user.Role, err)
				}
			}
		}
	}
	for _, role := range pki.Roles {
		user := api.Caller{Name: strings.ToLower(role), Role: role}
		walk("network", remote(user.Name), user)
		walk("console in the daemon", mux.As(user), user)
		walk("console of an appliance", rpc.NewLocalClientAs(socket, user), user)
		user.Name = "former-" + user.Name
		walk("network, with an ENGINEER's certificate and a lesser account", remote(user.Name), user)
	}
	var root api.Caller
	response := must[[]byte](t)(rpc.NewLocalClient(socket).Call(t.Context(), api.GetStatus.Route, []byte("{}")))
	if err := json.Unmarshal(response, &root); err != nil || !strings.HasSuffix(root.Name, "@host-a") {
		t.Fatalf("the caller at the unix socket is %+v, %v; want a user of host-a", root, err)
	}
	walk("unix socket", rpc.NewLocalClient(socket), api.Caller{Name: root.Name, Role: api.Engineer})
	for _, r := range api.Routes() {
		_, err := rpc.NewLocalClientAs(socket, api.Anonymous).Call(t.Context(), r, []byte("{}"))
		if (err == nil) != (r.Effect == api.EffectLogIn) {
			t.Errorf("%s before a login = %v; want only logins allowed", r.Name, err)
		}
	}
}
