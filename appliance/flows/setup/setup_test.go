package setup

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"bumpless/appliance/config"
	"bumpless/appliance/host/discover"
	"bumpless/appliance/identity/enrolment"
	"bumpless/appliance/identity/pki"
)

// machine has two LANs, a free port and no watchdog. Its method with the name failing returns an error.
type machine struct {
	Debian
	failing string
}

var errInjected = errors.New("injected failure")

func (m machine) fail(method string) error {
	if m.failing == method {
		return errInjected
	}
	return nil
}

func (m machine) Observe(context.Context, discover.Peers) (discover.Facts, error) {
	port := func(name, address string) discover.Port {
		return discover.Port{Name: name, Link: true, Addresses: []netip.Prefix{netip.MustParsePrefix(address)}}
	}
	return discover.Facts{Hostname: "host-a.example", MemoryMiB: 8192, Ports: []discover.Port{
		port("eth0", "10.1.0.1/24"), port("eth1", "10.2.0.1/24"), {Name: "eth2", Link: true},
	}}, m.fail("Observe")
}

func (m machine) LoadSoftdog(context.Context) (string, error) {
	return "/dev/watchdog7", m.fail("LoadSoftdog")
}

func (m machine) Prepare(context.Context, config.Host, discover.Proposal) error {
	return m.fail("Prepare")
}

func (m machine) Start(context.Context, string, string) error {
	return cmp.Or(m.fail("Start"), errors.New("the test has no daemon"))
}

// blank returns the setup of a machine whose directories are below a temporary folder.
func blank(t *testing.T) Setup {
	dir, err := os.MkdirTemp("/tmp", "setup") // run_dir must be short
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	defaults := filepath.Join(dir, "defaults.yaml")
	must(t, os.WriteFile(defaults, []byte(strings.ReplaceAll("version: 1\nsite: x\nstate_dir: D/state\nrun_dir: D/run\n"+
		"pki_dir: D/pki\nhosts: [{name: other, role: witness, lan_a: 10.9.9.9}]\n", "D/", dir+"/")), 0o600))
	return Setup{
		Options: Options{DefaultsFile: defaults, User: "anna", Softdog: true, NoStart: true},
		Machine: machine{}, HostFile: filepath.Join(dir, "host.yaml"), Printf: t.Logf,
		Password: func(context.Context) (string, error) { return "correct horse battery", nil },
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, what string, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("%s: error = %v; want %q", what, err, text)
	}
}

func TestCreateAsksAgainAfterAWrongAnswer(t *testing.T) {
	s := blank(t)
	s.User, s.Softdog = "", false
	answers := []string{"", "10.7.7.7", "eth1", "eth1", "10.1.0.1", "eth1", "eth0", "", "many", "", "y", "Anna B", "anna"}
	s.Ask = func(_ context.Context, question string) (answer string, _ error) {
		answer, answers = answers[0], answers[1:]
		t.Log(question + answer)
		return answer, nil
	}
	_, err := s.Create(t.Context(), "north")
	must(t, err)
	i, err := s.load()
	must(t, err)
	if h := i.host; len(answers) > 0 || h.Name != "host-a" || h.LanA != "10.2.0.1" || h.LanB != "10.1.0.1" ||
		h.BusPort != "eth2" || h.Watchdog.Path != "/dev/watchdog7" || !i.site.Management.Web.Enabled {
		t.Errorf("host = %+v with the answers %q left; want the answers, and the web page", h, answers)
	}
	if user, ok := i.site.LogIn("anna", "correct horse battery"); !ok || user.Role != "ENGINEER" || !i.trust.Signed(user) {
		t.Errorf("first user = %+v; want a signed ENGINEER", user)
	}
}

func TestAJoiningHostIsNeitherOfferedNorGivenTheNameOfAMember(t *testing.T) {
	s, asked := blank(t), []string{}
	answers := []string{"host-a", "third", "", "", ""}
	s.Ask = func(_ context.Context, question string) (string, error) {
		asked = append(asked, question)
		return answers[len(asked)-1], nil
	}
	offer := enrolment.Offer{Role: config.Witness, Members: []string{"host-a"}, Hosts: []config.Host{{LanA: "10.1.0.9"}}}
	h, _, err := s.hostFor(t.Context(), offer, nil, "")
	if err != nil || h.Name != "third" || asked[0] != "Name of this host: " {
		t.Errorf("hostFor() = %s, %v after the questions %q; want third, and no proposed name", h.Name, err, asked)
	}
}

func TestCreateCanBeRepeatedAfterEachFailure(t *testing.T) {
	s, fingerprint := blank(t), ""
	s.NoStart = false
	for _, step := range []string{"Observe", "LoadSoftdog", "Prepare", "Start"} {
		s.Machine = machine{failing: step}
		if _, err := s.Create(t.Context(), "north"); !errors.Is(err, errInjected) {
			t.Fatalf("Create() with a failure of %s = %v", step, err)
		}
		if _, err := os.Stat(s.HostFile); (err == nil) != (step == "Start") {
			t.Errorf("after a failure of %s, the host file gives %v", step, err)
		}
		if trust, err := pki.LoadTrust(filepath.Join(filepath.Dir(s.HostFile), "pki")); err == nil {
			fingerprint = cmp.Or(fingerprint, pki.Fingerprint(trust.Newest()))
		}
	}
	s.Machine, s.NoStart = machine{}, true
	if r, err := s.Create(t.Context(), "north"); err != nil || r.Outcome != Prepared || r.Fingerprint != fingerprint {
		t.Errorf("Create() = %+v, %v; want it prepared with the first CA, %s", r, err, fingerprint)
	}
	_, err := s.Create(t.Context(), "south")
	wantError(t, "another site", err, "this machine is host host-a of site north")
	foreign := enrolment.Token{Server: netip.IPv6Loopback()}.Text()
	_, err = s.Join(t.Context(), foreign)
	wantError(t, "another site's token", err, "the token is from another site")
}

func TestARefusalOrADryRunWritesNothing(t *testing.T) {
	for want, change := range map[string]func(*Options){
		"":                   func(o *Options) { o.DryRun = true },
		"pass --softdog":     func(o *Options) { o.Softdog = false },
		"pass --user":        func(o *Options) { o.User = "" },
		"no such address":    func(o *Options) { o.LanA = "eth0=10.7.7.7/24" },
		"is used by":         func(o *Options) { o.LanB = "eth0" },
		"needs its own port": func(o *Options) { o.Bus = "eth0" },
		"want kvm or tcg":    func(o *Options) { o.Accel = "fast" },
		"is reserved":        func(o *Options) { o.Name = "ca" },
		"--host-cert needs":  func(o *Options) { o.HostCertFile = "x" },
	} {
		s := blank(t)
		change(&s.Options)
		if _, err := s.Create(t.Context(), "north"); want == "" {
			must(t, err)
		} else {
			wantError(t, "Create", err, want)
		}
		if files, _ := os.ReadDir(filepath.Dir(s.HostFile)); len(files) != 1 {
			t.Errorf("%q: the folder has %v; want only the defaults", want, files)
		}
	}
}

func TestAnApplianceCompletesAnAnswerFromTheProposal(t *testing.T) {
	facts := discover.Facts{Ports: []discover.Port{{Name: "eth0"}, {Name: "eth1"}}}
	proposal := discover.Attachment{Port: "eth0", Address: netip.MustParsePrefix("10.1.0.1/24")}
	for answer, want := range map[string]string{
		"eth1": "eth1 10.1.0.1/24", "10.5.0.1": "eth0 10.5.0.1/24", "eth1=10.5.0.1/16": "eth1 10.5.0.1/16",
		"eth9": "", "eth9=10.5.0.1": "", "eth1=x": "", "": "",
	} {
		a, err := ParseAttachment(facts, answer, proposal, true)
		if got := a.Port + " " + a.Address.String(); (err != nil) != (want == "") || err == nil && got != want {
			t.Errorf("ParseAttachment(%q) = %s, %v; want %q", answer, got, err, want)
		}
	}
}

func TestAHostAcceptsOnlyTheTokenThatItHasUsed(t *testing.T) {
	s := blank(t)
	_, err := s.Create(t.Context(), "north")
	must(t, err)
	i, err := s.load()
	must(t, err)
	used := enrolment.NewToken(i.trust.Newest(), i.host.Name, netip.IPv6Loopback(), false)
	other := enrolment.NewToken(i.trust.Newest(), i.host.Name, netip.IPv6Loopback(), false)
	_, err = s.Join(t.Context(), used.Text())
	wantError(t, "a token on the first server", err, "has not used the token")

	must(t, os.WriteFile(filepath.Join(i.site.PKIDir, tokenFile), []byte(used.Hash()), 0o600))
	for revision, want := range []Outcome{Prepared, Unchanged} {
		i.site.Revision = revision
		must(t, i.site.Local().Save(config.Saved{Site: i.site}))
		if r, err := s.Join(t.Context(), used.Text()); err != nil || r.Outcome != want {
			t.Errorf("Join() with the used token = %+v, %v; want %s", r, err, want)
		}
		_, err = s.Join(t.Context(), other.Text())
		wantError(t, "another token", err, "wipe the machine and repeat the command")
	}
}
