package fence

import (
	"context"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"
)

// redfishService is a fake Redfish service with the quirks of real vendors' BMCs.
type redfishService struct {
	*server
	// state, if set, is reported instead of On or Off. "null" simulates a BMC that does not know the state.
	state string
	// types is the JSON list of supported reset types. If it is empty, the list is omitted.
	types string
	// systems is the number of computer systems. 0 means 1.
	systems int
	// pages holds further resources by their URL path.
	pages map[string]string

	mu     sync.Mutex
	tokens map[string]bool
	logins int
	last   string // the last requested reset type
}

func (s *redfishService) powerState() string {
	switch {
	case s.state == "null":
		return "null"
	case s.state != "":
		return `"` + s.state + `"`
	case s.PowerOn():
		return `"On"`
	}
	return `"Off"`
}

func (s *redfishService) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	w.Header().Set("Content-Type", "application/json")
	write := func(format string, args ...any) { fmt.Fprintf(w, format, args...) }
	path := strings.TrimSuffix(r.URL.Path, "/")
	if path != "/redfish/v1" && path != "/redfish/v1/SessionService/Sessions" &&
		!s.tokens[r.Header.Get("X-Auth-Token")] {
		w.WriteHeader(http.StatusUnauthorized)
		return
	}
	switch path {
	case "/redfish/v1":
		write(`{"@odata.id":"/redfish/v1/","RedfishVersion":"1.6.0","Systems":{"@odata.id":"/redfish/v1/Systems"},
			"Chassis":{"@odata.id":"/redfish/v1/Chassis"},
				"Links":{"Sessions":{"@odata.id":"/redfish/v1/SessionService/Sessions"}}}`)
	case "/redfish/v1/SessionService/Sessions":
		s.login(w, r)
	case "/redfish/v1/Systems":
		members := []string{}
		for i := range max(1, s.systems) {
			members = append(members, fmt.Sprintf(`{"@odata.id":"/redfish/v1/Systems/%d"}`, i+1))
		}
		write(`{"@odata.id":"/redfish/v1/Systems","Members":[%s],"Members@odata.count":%d}`,
			strings.Join(members, ","), len(members))
	case "/redfish/v1/Systems/1", "/redfish/v1/Systems/2":
		types := ""
		if s.types != "" {
			types = `"ResetType@Redfish.AllowableValues":` + s.types + `,`
		}
		write(`{"@odata.id":%q,"Id":"1","PowerState":%s,
			"UUID":"4C4C4544-0042-3510-8052-B4C04F4E3732","SerialNumber":"CN7016 ",
			"Actions":{"#ComputerSystem.Reset":{%s"target":"/redfish/v1/Systems/1/Actions/ComputerSystem.Reset"}}}`, path, s.powerState(), types)
	case "/redfish/v1/Systems/1/Actions/ComputerSystem.Reset":
		s.reset(w, r)
	default:
		page, ok := s.pages[path]
		if !ok {
			w.WriteHeader(http.StatusNotFound)
		}
		write("%s", page)
	}
}

func (s *redfishService) login(w http.ResponseWriter, r *http.Request) {
	var who struct{ UserName, Password string }
	if err := json.NewDecoder(r.Body).Decode(&who); err != nil || who.UserName != "fence" ||
		who.Password != "a-secret" {
		w.WriteHeader(http.StatusUnauthorized)
		return
	}
	s.logins++
	token := fmt.Sprint("token-", s.logins)
	s.tokens = map[string]bool{token: true}
	w.Header().Set("X-Auth-Token", token)
	w.Header().Set("Location", "/redfish/v1/SessionService/Sessions/1")
	w.WriteHeader(http.StatusCreated)
	fmt.Fprint(w, `{}`)
}

// reset handles ComputerSystem.Reset. Like some real BMCs, it refuses to switch off a server that is already off.
func (s *redfishService) reset(w http.ResponseWriter, r *http.Request) {
	var request struct{ ResetType string }
	if err := json.NewDecoder(r.Body).Decode(&request); err != nil {
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	s.last = request.ResetType
	on := request.ResetType != "ForceOff"
	if on == s.PowerOn() {
		w.WriteHeader(http.StatusBadRequest)
		fmt.Fprint(w, `{"error":{"code":"iLO.0.10.ExtendedInfo","message":"InvalidOperationForSystemState"}}`)
		return
	}
	if err := s.Switch(on); err != nil {
		w.WriteHeader(http.StatusInternalServerError)
		return
	}
	w.WriteHeader(http.StatusNoContent)
}

// serveRedfish starts s and returns a device configuration that trusts its certificate.
func serveRedfish(t *testing.T, s *redfishService) Config {
	t.Helper()
	web := httptest.NewTLSServer(s)
	t.Cleanup(web.Close)
	ca := filepath.Join(t.TempDir(), "bmc.crt")
	if err := os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: web.Certificate().Raw}),
		0o600); err != nil {
		t.Fatal(err)
	}
	return Config{Host: "host-b", Kind: KindRedfish, Address: strings.TrimPrefix(web.URL, "https://"), User: "fence",
		PasswordFile: passwordFile(t, "a-secret"), CAFile: ca}
}

func redfishOf(t *testing.T, c *server) Device {
	return device(t, serveRedfish(t, &redfishService{server: c}))
}

func TestRedfishTurnOff(t *testing.T) { testTurnOff(t, redfishOf) }
func TestRedfishTurnOn(t *testing.T)  { testTurnOn(t, redfishOf) }

func TestRedfishDistrustsEarlyOff(t *testing.T) {
	d, err := Open(serveRedfish(t, &redfishService{server: &server{}}))
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	testYoungSession(t, d)
}

func TestRedfishStatesThatAreNotOff(t *testing.T) {
	for state, want := range map[string]Power{"PoweringOff": On, "PoweringOn": On, "Paused": On, "null": Unknown} {
		s := &redfishService{server: &server{}, state: state}
		d, err := Open(serveRedfish(t, s))
		if err != nil {
			t.Fatal(err)
		}
		defer d.Close()
		if p, err := d.Power(within(t, 3*time.Second)); p != want {
			t.Errorf("PowerState %s: Power() = %s, %v; want %s", state, p, err, want)
		}
	}
}

func TestRedfishUsesForceOn(t *testing.T) {
	s := &redfishService{server: &server{}, types: `["ForceOff","ForceOn"]`}
	if err := TurnOn(within(t, 3*time.Second), device(t, serveRedfish(t, s))); err != nil || s.last != "ForceOn" {
		t.Errorf("TurnOn() = %v, by the reset %q; want ForceOn", err, s.last)
	}
}

// One login serves many calls. The device logs in again if the BMC has dropped the session.
func TestRedfishReusesSession(t *testing.T) {
	s := &redfishService{server: &server{on: true}}
	d := device(t, serveRedfish(t, s))
	for range 3 {
		if p, err := d.Power(within(t, 3*time.Second)); p != On {
			t.Fatalf("Power() = %s, %v; want on", p, err)
		}
	}
	if s.logins != 1 {
		t.Errorf("%d logins for 4 calls; want 1", s.logins)
	}
	s.mu.Lock()
	s.tokens = nil
	s.mu.Unlock()
	if p, err := d.Power(within(t, 3*time.Second)); p != On || s.logins != 2 {
		t.Errorf("Power() after the BMC forgot the session = %s, %v, with %d logins; want on, with 2", p, err, s.logins)
	}
}

// An outage of the management LAN must not be treated as a restart of the BMC.
func TestRedfishSurvivesOutage(t *testing.T) {
	s := &redfishService{server: &server{}}
	d := device(t, serveRedfish(t, s))
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if p, err := d.Power(ctx); p != Unknown || err == nil {
		t.Errorf("Power() without a connection = %s, %v; want an error", p, err)
	}
	if p, err := d.Power(within(t, 3*time.Second)); p != Off || s.logins != 1 {
		t.Errorf("Power() afterwards = %s, %v, with %d logins; want off, with 1", p, err, s.logins)
	}
}

func TestRedfishErrorMessages(t *testing.T) {
	for _, tt := range []struct {
		name   string
		change func(*Config, *redfishService)
		want   string
	}{
		{"password", func(c *Config, _ *redfishService) { c.PasswordFile = passwordFile(t, "guess") },
			`refuses user "fence"`},
		{"no password file", func(c *Config, _ *redfishService) { c.PasswordFile = "/none" }, "/none"},
		{"certificate", func(c *Config, _ *redfishService) { c.CAFile = "" }, "certificate"},
		{"mains", func(c *Config, _ *redfishService) { c.Address = "127.0.0.1:1" }, "mains"},
		{"two servers", func(_ *Config, s *redfishService) { s.systems = 2 }, "2 computer systems"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := &redfishService{server: &server{on: true}}
			c := serveRedfish(t, s)
			tt.change(&c, s)
			d, err := Open(c)
			if err != nil {
				t.Fatal(err)
			}
			defer d.Close()
			p, err := d.Power(within(t, 3*time.Second))
			if p != Unknown {
				t.Errorf("Power() = %s; want unknown", p)
			}
			wantError(t, err, tt.want)
		})
	}
}

func TestRedfishInsecure(t *testing.T) {
	c := serveRedfish(t, &redfishService{server: &server{on: true}})
	c.CAFile, c.Insecure = "", true
	if p, err := device(t, c).Power(within(t, 3*time.Second)); p != On {
		t.Errorf("Power() = %s, %v; want on", p, err)
	}
}
