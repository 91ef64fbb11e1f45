package metrics

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/api/apitest"
	"bumpless/appliance/frontend"
	"bumpless/appliance/identity/pki"
	"bumpless/migrate/listener"
)

func scrape(t *testing.T, s frontend.Snapshot) string {
	t.Helper()
	w := httptest.NewRecorder()
	handler(func() source { return source{s, time.Unix(2e9, 0)} }).ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
	if w.Code != http.StatusOK {
		t.Fatalf("the scrape has the status %d: %s", w.Code, w.Body)
	}
	return w.Body.String()
}

func fresh(v api.View) frontend.Snapshot {
	return frontend.Snapshot{View: &v, Fresh: true, MadeAt: time.Now()}
}

func promtool(t *testing.T, input string, args ...string) {
	t.Helper()
	c := exec.Command("promtool", args...)
	c.Stdin = strings.NewReader(input)
	if out, err := c.CombinedOutput(); err != nil {
		t.Errorf("promtool %s: %v\n%s", strings.Join(args, " "), err, out)
	}
}

func TestAScrapeHasEveryMetricAndPassesPromtool(t *testing.T) {
	text := scrape(t, fresh(apitest.View()))
	promtool(t, text, "check", "metrics")
	for _, m := range All {
		if !strings.Contains(text, "# TYPE "+m.Name+" ") {
			t.Errorf("the scrape lacks %s", m.Name)
		}
	}
	for _, want := range []string{
		`alarm_active{id="lan.lost",priority="high",state="new",subject="host-b/lan-b"} 1`,
		`alarm_active{id="hardware.lan_link",priority="high",state="hidden",subject="host-b/LAN B"} 1`,
		`alarms{priority="high"} 1`, `alarms{priority="urgent"} 0`,
		`path_up{lan="lan-b",peer="host-b"} 0`, `path_round_trip_seconds{lan="lan-a",peer="host-b"} 0.0005`,
		`host_guest_memory_bytes{host="host-a"} 4.294967296e+09`,
		`host_health{host="witness",state="unknown"} 1`, `host_health{host="witness",state="ok"} 0`,
		`guest_able{guest="main2"} 0`, `guest_budget_seconds{guest="main1"} 0.3`,
		`move_last_blackout_seconds{guest="main1"} 0.0425`, `moves_total{guest="main1",outcome="moved"} 2`,
		`moves_total{guest="main2",outcome="failed"} 0`, `moves_over_budget_total{guest="main2"} 0`,
		`standby_state{guest="main1",host="host-b",state="warm"} 1`, `standby_cpu_ratio{guest="main1"} 0.03`,
		`host_evacuation_seconds{basis="standbys",host="host-a"} 0.25`,
		`refusals_total{category="access"} 0`, `disk_wear_ratio{component="nvme0",source="nvme"} 0.25`,
	} {
		if !strings.Contains(text, "\nbumpless_"+want+"\n") {
			t.Errorf("the scrape lacks the line bumpless_%s", want)
		}
	}
	for _, unknown := range []string{
		`path_round_trip_seconds{lan="lan-b"`, `move_last_blackout_seconds{guest="main2"`,
		`standby_lag_bytes{guest="main2"`, `host_evacuation_seconds{basis="unknown"`,
		`host_loss_tolerated{host="host-b"`, `temperature_celsius{component="broken"`,
		`drill_last_pass_timestamp_seconds{kind="power"`, `guest_cpu_wait_ratio{guest="main2"`,
	} {
		if strings.Contains(text, unknown) {
			t.Errorf("the scrape has %s, whose value is not known", unknown)
		}
	}
}

func TestTheClockOffsetIsAbsentWithoutAGrandmaster(t *testing.T) {
	v := apitest.View()
	for i, f := range v.Health[0].Healthy {
		if f.Rule == "ptp_source" {
			v.Health[0].Healthy[i].Value = 1
		}
	}
	if text := scrape(t, fresh(v)); strings.Contains(text, "ptp_offset_seconds") {
		t.Error("the scrape has an offset")
	}
}

func TestAnOldViewShowsOnlyItsAge(t *testing.T) {
	old := frontend.Snapshot{View: new(apitest.View()), MadeAt: time.Now().Add(-time.Minute)}
	for s, want := range map[frontend.Snapshot]string{old: "build_info view_age_seconds view_fresh", {}: "view_fresh"} {
		text := scrape(t, s)
		var names []string
		for _, m := range regexp.MustCompile(`(?m)^bumpless_(\w+)`).FindAllStringSubmatch(text, -1) {
			names = append(names, m[1])
		}
		if strings.Join(names, " ") != want || !strings.Contains(text, "\nbumpless_view_fresh 0\n") {
			t.Errorf("the scrape is\n%s\nwant only %s", text, want)
		}
	}
}

func TestHostileLabelsDoNotBreakAScrape(t *testing.T) {
	v := apitest.View()
	for _, s := range []api.Subject{
		{Component: "\"} 1\nbumpless_site_redundant 1\n\\"}, {Component: "\xff"}, {Component: "\xfe"}, {Host: "x"}, {Guest: "x"},
	} {
		v.Alarms = append(v.Alarms, api.NewAlarm(api.AlarmLANLost, s, ""))
	}
	text := scrape(t, fresh(v))
	promtool(t, text, "check", "metrics")
	if strings.Contains(text, "\nbumpless_site_redundant 1") {
		t.Error("a label has forged a series")
	}
}

func TestAlertRules(t *testing.T) {
	promtool(t, "", "test", "rules", "testdata/rules_test.yaml")
	cases, err := os.ReadFile("testdata/rules_test.yaml")
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range regexp.MustCompile(`- alert: (\w+)`).FindAllStringSubmatch(AlertRules, -1) {
		fires := strings.Count(string(cases), "alertname: "+m[1]+"\n        exp_alerts:")
		if all := strings.Count(string(cases), "alertname: "+m[1]+"\n"); fires == 0 || fires == all {
			t.Errorf("%s fires in %d of %d cases; want a case of each kind", m[1], fires, all)
		}
	}
}

func TestTheRulesAndTheDashboardUseExistingMetricsAndLabels(t *testing.T) {
	var dashboard struct {
		Panels []struct{ Targets []struct{ Expr string } }
	}
	if err := json.Unmarshal([]byte(Dashboard), &dashboard); err != nil || len(dashboard.Panels) == 0 {
		t.Fatalf("the dashboard has %d panels: %v", len(dashboard.Panels), err)
	}
	queries := "groups:\n- name: dashboard\n  rules:\n" // as recording rules, which promtool can parse
	for _, p := range dashboard.Panels {
		for _, target := range p.Targets {
			queries += "  - record: panel\n    expr: '" + strings.ReplaceAll(target.Expr, "$__rate_interval", "1m") + "'\n"
		}
	}
	file := filepath.Join(t.TempDir(), "dashboard.yaml")
	if err := os.WriteFile(file, []byte(queries), 0o600); err != nil {
		t.Fatal(err)
	}
	promtool(t, "", "check", "rules", "--lint=none", file)

	label := regexp.MustCompile(`(\w+)(?:=~?|![=~])"`)
	selector := regexp.MustCompile(`(?:by \(([^)]*)\) \(+(?:[a-z]+\()*)?(bumpless_\w+)(\{[^}]*\})?`)
	for _, use := range selector.FindAllStringSubmatch(AlertRules+queries, -1) {
		i := slices.IndexFunc(All, func(m Metric) bool { return m.Name == use[2] })
		if i < 0 {
			t.Errorf("there is no metric %s", use[2])
			continue
		}
		labels := strings.Fields(strings.ReplaceAll(use[1], ",", ""))
		for _, m := range label.FindAllStringSubmatch(use[3], -1) {
			labels = append(labels, m[1])
		}
		for _, l := range labels {
			if !slices.Contains(All[i].Labels, l) && l != "site" && l != "instance" {
				t.Errorf("%s has no label %s", use[2], l)
			}
		}
	}
}

// testServer is the front end with a fake daemon.
type testServer struct {
	t            *testing.T
	dir, address string
	// verdicts holds the daemon's error for a user's name.
	verdicts sync.Map
}

func newAuthority(t *testing.T) (dir string) {
	dir = filepath.Join(t.TempDir(), "pki")
	ca, err := pki.Init(dir, "north")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"server", "prometheus", "other"} {
		if err := ca.Operator(name, api.Viewer); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func startServer(t *testing.T) *testServer {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := &testServer{t: t, dir: newAuthority(t), address: l.Addr().String()}
	read := func(name string) string {
		b, err := os.ReadFile(filepath.Join(s.dir, name))
		if err != nil {
			t.Fatal(err)
		}
		return string(b)
	}
	log := slog.New(slog.DiscardHandler)
	mux := api.NewMux(log)
	api.Handle(mux, api.Identify, func(_ context.Context, by api.Caller, _ api.Nothing) (api.Caller, error) {
		verdict, _ := s.verdicts.Load(by.Name)
		err, _ := verdict.(error)
		return by, err
	})
	env := frontend.Env[Settings]{
		Settings: Settings{
			Identity: frontend.Identity{CertPEM: read("server.crt"), KeyPEM: read("server.key")}, CAs: []byte(read("ca.crt")),
		},
		Listeners: []net.Listener{l}, Views: frontend.NewViews(), Log: log,
		Refused: func(listener.Refusals) {},
		Conn: func(token, _ string) api.Conn {
			c, err := ParseToken(token)
			if err != nil {
				return mux.As(api.Anonymous)
			}
			return mux.As(api.Caller{Name: c.Subject.CommonName, Role: api.Viewer})
		},
	}
	done := make(chan error)
	go func() { done <- serve(t.Context(), env) }()
	t.Cleanup(func() { <-done })
	return s
}

// as returns the TLS configuration of a user of the authority in dir, or of a client without a certificate.
func (s *testServer) as(dir, name string) *tls.Config {
	config := &tls.Config{InsecureSkipVerify: true}
	if name != "" {
		pair, err := tls.LoadX509KeyPair(filepath.Join(dir, name+".crt"), filepath.Join(dir, name+".key"))
		if err != nil {
			s.t.Fatal(err)
		}
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil }
	}
	return config
}

func clientWith(config *tls.Config) *http.Client {
	return &http.Client{Transport: &http.Transport{TLSClientConfig: config}}
}

// get returns the status of a scrape, or 0 if there is no response.
func (s *testServer) get(c *http.Client) int {
	response, err := c.Get("https://" + s.address + "/metrics")
	if err != nil {
		return 0
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if has := strings.Contains(string(body), "bumpless_view_fresh"); err != nil || has != (response.StatusCode == 200) {
		s.t.Errorf("the response with the status %d is %q, %v", response.StatusCode, body, err)
	}
	return response.StatusCode
}

func TestOnlyACertificateThatTheDaemonAcceptsMayScrape(t *testing.T) {
	s := startServer(t)
	for name, config := range map[string]*tls.Config{"none": s.as("", ""), "foreign": s.as(newAuthority(t), "prometheus")} {
		if status := s.get(clientWith(config)); status != 0 {
			t.Errorf("certificate %s: the status is %d; want a failed handshake", name, status)
		}
	}
	c := clientWith(s.as(s.dir, "prometheus")) // keeps its connection
	for _, step := range []struct {
		verdict error
		want    int
	}{{nil, 200}, {&api.Refusal{Code: api.InvalidCertificate}, 403}, {io.EOF, 503}, {nil, 200}} {
		s.verdicts.Store("prometheus", step.verdict)
		if status := s.get(c); status != step.want {
			t.Errorf("the daemon returns %v: the status is %d; want %d", step.verdict, status, step.want)
		}
	}
}

func TestIdleConnectionsAreBoundedAndLockNoClientOut(t *testing.T) {
	s := startServer(t)
	const surplus = 20
	closed, config := make(chan struct{}, surplus+maxPerCertificate), s.as(s.dir, "other")
	for range 150 {
		stranger, err := net.Dial("tcp", s.address)
		if err != nil {
			t.Fatal(err)
		}
		defer stranger.Close()
	}
	for range cap(closed) {
		conn, err := tls.Dial("tcp", s.address, config)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		// After one request, the server keeps a connection for idleTimeout.
		if _, err := io.WriteString(conn, "GET / HTTP/1.1\r\nHost: a\r\n\r\n"); err != nil {
			t.Fatal(err)
		}
		go func() {
			_, _ = io.Copy(io.Discard, conn) // ends when either side closes the connection
			closed <- struct{}{}
		}()
	}
	for i := range surplus {
		select {
		case <-closed:
		case <-time.After(time.Minute):
			t.Fatalf("the server has closed %d connections; want %d", i, surplus)
		}
	}
	if status := s.get(clientWith(s.as(s.dir, "prometheus"))); status != 200 {
		t.Errorf("the status is %d; want 200", status)
	}
}
