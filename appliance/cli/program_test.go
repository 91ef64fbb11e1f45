package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"bumpless/appliance/api/apitest"
	"bumpless/appliance/api/rpc"
	"bumpless/appliance/cli/commands"
	"bumpless/appliance/cli/output"
	"bumpless/appliance/config"
	"bumpless/appliance/identity/pki"
	"bumpless/migrate/link"
	"bumpless/migrate/policy"
)

// installed is a temporary installation with certificates, a site file and a fake daemon.
type installed struct {
	t    *testing.T
	dir  string
	site string // the site file
	fake *apitest.Daemon

	ran string // the host file and host name that Run received
	log *slog.Logger
}

func install(t *testing.T) *installed {
	t.Helper()
	t.Setenv("BUMPLESS_SITE", "")
	// Socket paths have a length limit, which t.TempDir may exceed.
	dir, err := os.MkdirTemp("", "bl")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	i := &installed{t: t, dir: dir, site: dir + "/site.yaml", fake: &apitest.Daemon{Plays: apitest.Drained()}}
	a, err := pki.Init(dir+"/pki", "north")
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(a.Host("host-a", net.IPv4(127, 0, 0, 1)), a.Operator("eva", "OPERATOR"),
		a.Operator("vic", "VIEWER")); err != nil {
		t.Fatal(err)
	}
	server := rpc.NewServer("host-a", i.fake.Mux(), slog.New(slog.NewTextHandler(io.Discard, nil)))
	t.Cleanup(func() { server.Close() })
	tcp, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	tlsConfig, err := link.Files{
		Cert: dir + "/pki/host-a.crt",
		Key:  dir + "/pki/host-a.key",
		CA:   dir + "/pki/ca.crt",
	}.Load()
	if err != nil {
		t.Fatal(err)
	}
	local, err := net.Listen("unix", dir+"/api.sock")
	if err != nil {
		t.Fatal(err)
	}
	go server.Serve(tcp, tlsConfig)
	go server.Serve(local, nil)
	i.write(fmt.Sprintf("version: 1\nsite: north\nrun_dir: %[1]s\npki_dir: %[1]s/pki\nhosts:\n"+
		"  - {name: host-a, role: witness, lan_a: 127.0.0.1, api_port: %[2]d}\n", dir, tcp.Addr().(*net.TCPAddr).Port))
	return i
}

func (i *installed) write(text string) {
	i.t.Helper()
	if err := os.WriteFile(i.site, []byte(text), 0o600); err != nil {
		i.t.Fatal(err)
	}
}

// enter runs a command line, with $D replaced by the installation's directory.
func (i *installed) enter(line string) (out, errs string, status int) {
	var o, e bytes.Buffer
	p := Program{Version: "1.2.3", In: strings.NewReader("config\n"), Out: &o, Err: &e,
		Run: func(_ context.Context, o RunOptions) error {
			i.ran, i.log = o.HostFile+" "+o.Host, o.Log
			return nil
		},
		Migrator: func(role string, in io.Reader, out io.Writer) int {
			b, _ := io.ReadAll(in) // a strings.Reader does not fail
			fmt.Fprintf(out, "%s %s", role, b)
			return 1
		},
		FailoverDelay: func(s config.Site) (string, error) {
			if s.Timing.ResetTimeMs > 5000 {
				return "", errors.New("reset time is too long")
			}
			return "failover delay 10s", nil
		},
		FailoverDelayS: func(config.Site) float64 { return 10.01 },
	}
	status = p.Main(context.Background(), strings.Fields(strings.ReplaceAll(line, "$D", i.dir)))
	return o.String(), e.String(), status
}

func TestFlagsSelectDaemon(t *testing.T) {
	i := install(t)
	const tlsOK = "--host host-a --cert $D/pki/eva.crt"
	for _, c := range []struct{ line, want string }{
		{"host drain host-a --no-wait --socket $D/api.sock", "drain ENGINEER"},
		{"host drain host-a --no-wait --site $D/site.yaml", "drain ENGINEER"},
		{"host drain host-a --no-wait --site $D/site.yaml " + tlsOK, "drain OPERATOR"},
		{"host drain host-a --no-wait --site $D/site.yaml --key $D/pki/eva.key --ca $D/pki/ca.crt " + tlsOK,
			"drain OPERATOR"},
	} {
		i.fake.Asked = nil
		if _, errs, status := i.enter(c.line); status != commands.Done || !strings.HasPrefix(i.fake.Last(), c.want) {
			t.Errorf("%q = %d %q, asked %q; want %q", c.line, status, errs, i.fake.Last(), c.want)
		}
	}
	t.Setenv("BUMPLESS_SITE", i.site)
	if out, errs, status := i.enter("guest list"); status != commands.Done || !strings.Contains(out, "main1") {
		t.Errorf("guests with BUMPLESS_SITE = %d %q %q; want the guests", status, out, errs)
	}
}

func TestConnectionErrorsGiveRemedy(t *testing.T) {
	i := install(t)
	i.strangers()
	for _, c := range []struct {
		line, want string
		status     int
	}{
		{"status --site $D/none.yaml", "none.yaml: no such file", commands.Failed},
		{"status --site $D/site.yaml --host host-x --cert $D/pki/eva.crt", `no host "host-x"`, commands.Misused},
		{"status --site $D/site.yaml --host host-a", "pass --cert FILE", commands.Misused},
		{"host drain host-a --site $D/site.yaml --cert $D/pki/vic.crt", "--cert needs --host", commands.Misused},
		{"host drain host-a --socket $D/api.sock --cert $D/pki/vic.crt", "--cert needs --host", commands.Misused},
		{"status --site $D/site.yaml --host host-a --cert $D/pki/none.crt", "none.crt", commands.Failed},
		{"status --site $D/site.yaml --host host-a --cert $D/pki/none.crt",
			"load the certificate $D/pki/none.crt and its key", commands.Failed},
		{"status --site $D/site.yaml --host host-a --cert $D/pki/eva.key", "pass the .crt file", commands.Misused},
		{"status --socket $D/none.sock",
			"the daemon of this host does not answer ($D/none.sock): " +
				"check `systemctl status bumpless` (on an appliance: `log`), " +
				"or ask another host with --host NAME --cert FILE\n",
			commands.Failed},
		{"status --socket $D/stale.sock",
			"the daemon of this host does not answer ($D/stale.sock): check `systemctl status bumpless`",
			commands.Failed},
		{"status --socket $D/api.sock --site $D/site.yaml --host host-a --cert $D/pki/eva.crt",
			"pass --socket or --host, not both", commands.Misused},
		{"status --site $D/site.yaml --host host-a --cert $D/other/eve.crt --ca $D/pki/ca.crt",
			"host-a rejects $D/other/eve.crt: it is not signed by this site's CA\n", commands.Failed},
		{"status --site $D/site.yaml --host host-a --cert $D/pki/eva.crt --ca $D/other/ca.crt",
			"host-a's certificate is not signed by $D/other/ca.crt: check that --ca names this site's CA\n",
			commands.Failed},
		{"host drain host-a --site $D/site.yaml --host host-a --cert $D/pki/vic.crt",
			"vic has the role VIEWER; host/drain needs one of [OPERATOR ENGINEER]", commands.Refused},
	} {
		want := strings.ReplaceAll(c.want, "$D", i.dir)
		if out, errs, status := i.enter(c.line); status != c.status || !strings.Contains(errs, want) || out != "" {
			t.Errorf("%q = %d, %q, %q; want %d with %q", c.line, status, out, errs, c.status, want)
		}
	}
	if err := os.Remove(i.dir + "/api.sock"); err != nil {
		t.Fatal(err)
	}
	if _, errs, status := i.enter("status --site $D/site.yaml"); status != commands.Failed ||
		!strings.Contains(errs, "or ask another host with --host NAME") {
		t.Errorf("status without a daemon = %d %q; want advice to ask another host", status, errs)
	}
}

func TestAMissingCAFileNamesTheFlag(t *testing.T) {
	i := install(t)
	if err := os.Remove(i.dir + "/pki/ca.crt"); err != nil {
		t.Fatal(err)
	}
	line := "status --site $D/site.yaml --host host-a --cert $D/pki/eva.crt"
	if _, errs, status := i.enter(line); status != commands.Failed || !strings.Contains(errs, "--ca FILE") {
		t.Errorf("%q = %d, %q; want a failure that names --ca", line, status, errs)
	}
}

func TestConfigEditChecksTheRoleBeforeItOpensTheEditor(t *testing.T) {
	i := install(t)
	t.Setenv("TMPDIR", t.TempDir())
	t.Setenv("VISUAL", "false")
	line := "config edit --site $D/site.yaml --host host-a --cert $D/pki/vic.crt"
	if _, errs, status := i.enter(line); status != commands.Refused || !strings.Contains(errs, "role VIEWER") {
		t.Errorf("%q = %d, %q; want a refusal of the role", line, status, errs)
	}
	t.Setenv("VISUAL", "true")
	if out, errs, status := i.enter("config edit --site $D/site.yaml"); status != commands.Done {
		t.Errorf("config edit as an ENGINEER = %d, %q, %q; want success", status, out, errs)
	}
}

func TestAJSONErrorHasTheSameCommandAsAResult(t *testing.T) {
	i := install(t)
	for _, line := range []string{"config show", "config apply $D/none.yaml", "config rollback x"} {
		if out, _, _ := i.enter(line + " --json --site $D/site.yaml"); !strings.Contains(out, `"command":"config"`) {
			t.Errorf("%s --json = %q; want the command config", line, out)
		}
	}
}

// strangers creates a certificate of another site in the folder "other", and a socket without a listener, stale.sock.
func (i *installed) strangers() {
	i.t.Helper()
	a, err := pki.Init(i.dir+"/other", "south")
	if err == nil {
		err = a.Operator("eve", "ENGINEER")
	}
	if err != nil {
		i.t.Fatal(err)
	}
	stale, err := net.ListenUnix("unix", &net.UnixAddr{Name: i.dir + "/stale.sock", Net: "unix"})
	if err != nil {
		i.t.Fatal(err)
	}
	stale.SetUnlinkOnClose(false)
	stale.Close()
}

// The program catches SIGINT and SIGTERM for every command, so a blocked read must honour the context.
func TestBlockedReadIsInterruptible(t *testing.T) {
	i := install(t)
	fifo := i.dir + "/fifo"
	if err := unix.Mkfifo(fifo, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"status", "config check", "doctor"} {
		ctx, cancel := context.WithTimeout(context.Background(), 50*time.Millisecond)
		interrupted, stop := context.WithCancel(context.Background())
		context.AfterFunc(ctx, stop)
		var out, errs bytes.Buffer
		status := make(chan int, 1)
		args := append(strings.Fields(name), "--site", fifo)
		go func() { status <- Program{Out: &out, Err: &errs}.Main(interrupted, args) }()
		select {
		case got := <-status:
			if got != commands.Failed || errs.String() != "interrupted\n" {
				t.Errorf("%s = %d %q; want 1, interrupted", name, got, &errs)
			}
		case <-time.After(5 * time.Second):
			t.Errorf("%s still waits for its site file", name)
		}
		cancel()
	}
	// Open and close the FIFO to release the abandoned readers.
	f, err := os.OpenFile(fifo, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	f.Close()
}

func TestRunPassesOptions(t *testing.T) {
	i := install(t)
	_, errs, status := i.enter("run --host-file h.yaml --host host-a --log-level debug --log-format json")
	if status != commands.Done || i.ran != "h.yaml host-a" {
		t.Fatalf("run = %d %q, ran %q; want h.yaml host-a", status, errs, i.ran)
	}
	if !i.log.Enabled(context.Background(), slog.LevelDebug) {
		t.Error("--log-level debug: debug is not logged")
	}
	if _, ok := i.log.Handler().(*slog.JSONHandler); !ok {
		t.Errorf("--log-format json: the log is a %T", i.log.Handler())
	}
	for line, want := range map[string]string{
		"run":                                   "pass --host NAME",
		"run --site $D/site.yaml --host host-a": "run `bumpless site create ",
		"run --host-file h.yaml --host host-a --log-level loud": "want debug, info, warn or error",
		"run --host-file h.yaml --host host-a --log-format xml": "want text or json",
	} {
		if _, errs, status := i.enter(line); status != commands.Misused || !strings.Contains(errs, want) {
			t.Errorf("%q = %d %q; want 2 and %q", line, status, errs, want)
		}
	}
}

func TestMigratorExitStatusIsKept(t *testing.T) {
	i := install(t)
	if out, errs, status := i.enter("migrator source"); out != "source config\n" || errs != "" || status != 1 {
		t.Errorf("migrator source = %d %q %q; want what the migrator wrote, and 1", status, out, errs)
	}
	if out, _, _ := i.enter("migrator xen-pipe"); out != "xen-pipe config\n" {
		t.Errorf("migrator xen-pipe = %q; want the migrator's output", out)
	}
	if _, _, status := i.enter("migrator sideways"); status != commands.Misused {
		t.Errorf("migrator sideways = %d; want %d", status, commands.Misused)
	}
}

func TestCheckPrintsDelayOrError(t *testing.T) {
	i := install(t)
	if out, errs, status := i.enter("config check --site $D/site.yaml"); status != commands.Done ||
		!strings.Contains(out, "failover delay 10s") {
		t.Errorf("check = %d %q %q; want the failover delay", status, out, errs)
	}
	if out, _, _ := i.enter("config check --json --site $D/site.yaml"); !strings.Contains(out,
		`"failover_delay_s":10.01`) {
		t.Errorf("config check --json = %q; want the failover delay as a number", out)
	}
	i.write("version: 1\n" +
		"site: north\ntiming: {reset_time_ms: 6000}\nhosts: [{name: a, role: witness, lan_a: 127.0.0.1}]\n")
	if _, errs, status := i.enter("config check --site $D/site.yaml"); status != commands.Failed ||
		!strings.Contains(errs, "reset time is too long") {
		t.Errorf("check of bad timing = %d %q; want the inequality", status, errs)
	}
	i.write("version: 1\nsite: north\nlocation: here\n")
	if out, _, status := i.enter("config check --json --site $D/site.yaml"); status != commands.Failed ||
		!strings.Contains(out, `site.yaml:3:1`) {
		t.Errorf("check of an unknown field = %d %q; want its line and column", status, out)
	}
}

func TestCheckNotesSingleServerGuest(t *testing.T) {
	i := install(t)
	i.write(`version: 1
site: north
hosts:
  - {name: a, role: server, lan_a: 10.0.0.1, memory_for_guests_mib: 1000, bus_bridge: br, watchdog: {kind: device}}
  - {name: b, role: server, lan_a: 10.0.0.2, memory_for_guests_mib: 1000, bus_bridge: br, watchdog: {kind: device}, hypervisor: xen}
  - {name: w, role: witness, lan_a: 10.0.0.3}
guests: [{name: x, memory_mib: 100, mac: "52:54:00:00:00:02", budget_ms: 100, hypervisor: xen, kernel: /k, initrd: /i}]
`)
	const want = "note: host b is the only server with hypervisor: xen, " +
		"so no other server can take x when it is drained or fails;"
	if out, errs, status := i.enter("config check --site $D/site.yaml"); status != commands.Done ||
		!strings.Contains(out, want) {
		t.Errorf("check = %d %q %q; want %q", status, out, errs, want)
	}
}

func TestPKIMakesCertificatesThatWork(t *testing.T) {
	i := install(t)
	for _, line := range []string{"pki init $D/new south", "pki issue --ca-dir $D/new host-c HOST 10.0.0.1 10.0.0.2",
		"pki issue --ca-dir $D/new ann ENGINEER",
		"pki issue logs LOG 10.0.0.9 --ca-dir $D/new", "pki init $D/relays relays",
		"pki issue 10.0.1.2 RELAY --ca-dir $D/relays", "pki revoke --relays " +
			"$D/relays 10.0.1.2"} {
		if out, errs, status := i.enter(line); status != commands.Done || !strings.Contains(out, "made ") {
			t.Errorf("%q = %d %q %q; want done", line, status, out, errs)
		}
	}
	for _, name := range []string{"host-c", "ann"} {
		if _, err := (link.Files{
			Cert: i.dir + "/new/" + name + ".crt",
			Key:  i.dir + "/new/" + name + ".key",
			CA:   i.dir + "/new/ca.crt",
		}).Load(); err != nil {
			t.Errorf("the certificate of %s: %v", name, err)
		}
	}
	for _, c := range []struct {
		line, want string
		status     int
	}{
		{"pki init $D/new south",
			"/new already contains a CA, and replacing it would invalidate every certificate of the site: " +
				"use another folder\n",
			commands.Failed},
		{"pki init $D/next " + strings.Repeat("s", 65), "want a name of 1 to 64 bytes", commands.Failed},
		{"pki issue --ca-dir $D/none host-d HOST",
			"no such file or directory: run `bumpless pki init $D/none NAME` first\n",
			commands.Failed},
		{"pki issue --ca-dir $D/new Host_D HOST", `"Host_D": want 1 to 32 of a-z, 0-9 and -, with no - at the start or end`,
			commands.Failed},
		{"pki issue --ca-dir $D/new host-c HOST", "is not replaced", commands.Failed},
		{"pki revoke --relays $D/relays 10.0.9.9", "10.0.9.9.crt: no such file", commands.Failed},
		{"pki revoke --relays $D/relays $D/new/ann.crt", "was not issued by the CA", commands.Failed},
		{"pki foo",
			"no command \"foo\"; there are init, issue, renew, revoke, rotate-ca, sign, status (see `bumpless help pki`)",
			commands.Misused},
		{"help pki foo",
			"there are init, issue, renew, revoke, rotate-ca, sign, status (see `bumpless help pki`)",
			commands.Misused},
		{"pki issue --ca-dir $D/new bob BOSS", `no role "BOSS"`, commands.Failed},
		{"pki issue --ca-dir $D/new host-d HOST 10.0.0.256", "not an IP address", commands.Misused},
		{"pki issue log2 LOG --ca-dir $D/new", "needs IP addresses", commands.Failed},
		{"pki issue ann", "usage: `bumpless pki issue NAME ROLE [IP..]`", commands.Misused},
		{"pki sing $D/new x", "did you mean sign", commands.Misused},
	} {
		want := strings.ReplaceAll(c.want, "$D", i.dir)
		if _, errs, status := i.enter(c.line); status != c.status || !strings.Contains(errs, want) {
			t.Errorf("%q = %d %q; want %d with %q", c.line, status, errs, c.status, want)
		}
	}
}

func TestVersionAndTopics(t *testing.T) {
	i := install(t)
	if out, _, _ := i.enter("version"); out != "bumpless 1.2.3\n" {
		t.Errorf("version = %q", out)
	}
	out, _, _ := i.enter("version --json")
	var v struct{ Release string }
	if err := json.Unmarshal([]byte(out), &v); err != nil || v.Release != "1.2.3" {
		t.Errorf("version --json = %q, %v", out, err)
	}
	out, _, _ = i.enter("help policies")
	for _, name := range policy.Names() {
		if !strings.Contains(out, "  "+name+" ") || strings.Contains(out, "see the manual") {
			t.Errorf("help policies = %q; want a rule for %s", out, name)
		}
	}
	for topic := range output.Topics {
		if out, _, status := i.enter("help " + topic); status != commands.Done || len(out) < 100 {
			t.Errorf("help %s = %d %q", topic, status, out)
		}
	}
}

// Every JSON kind that the program prints must appear in `help json`.
func TestEveryJSONKindIsDocumented(t *testing.T) {
	help := output.Topics["json"]()
	sources, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, others := range []string{"commands/*.go", "output/*.go"} {
		more, err := filepath.Glob(others)
		if err != nil {
			t.Fatal(err)
		}
		sources = append(sources, more...)
	}
	found := 0
	for _, path := range sources {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range regexp.MustCompile(`(?:\.Answer\(|\.Emit\(|shows\(api\.\w+, )"([a-z_]+)"`).FindAllStringSubmatch(string(text), -1) {
			found++
			if !regexp.MustCompile(`\b` + m[1] + `\b`).MatchString(help) {
				t.Errorf("help json does not name the kind %s of %s", m[1], path)
			}
		}
	}
	if found < 10 {
		t.Errorf("found only %d kinds in the source; want at least 10", found)
	}
}

func TestCompletionScriptsAreValid(t *testing.T) {
	i := install(t)
	for _, shell := range []string{"bash", "zsh", "fish"} {
		out, errs, status := i.enter("completion " + shell)
		if status != commands.Done || !strings.Contains(out, "__complete") ||
			!strings.Contains(out, "\n\t") && !strings.Contains(out, "\n    ") {
			t.Errorf("completion %s = %d, %d bytes, %q; want a script", shell, status, len(out), errs)
		}
		if shell != "bash" {
			continue
		}
		check := exec.Command("bash", "-n")
		check.Stdin = strings.NewReader(out)
		if text, err := check.CombinedOutput(); err != nil {
			t.Errorf("bash rejects the script: %v\n%s", err, text)
		}
	}
	if out, _, _ := i.enter("__complete status --site $D/site.yaml --host h"); !strings.HasPrefix(out, "host-a\n") {
		t.Errorf("complete --host = %q; want host-a", out)
	}
	if _, errs, status := i.enter("completion csh"); status != commands.Misused ||
		!strings.Contains(errs, "bash, zsh or fish") {
		t.Errorf("completion csh = %d %q", status, errs)
	}
}
