package doctor

import (
	"crypto/x509"
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"bumpless/appliance/config"
	"bumpless/appliance/identity/pki"
)

func TestIdentifyMachine(t *testing.T) {
	site := config.Site{
		Hosts: []config.Host{
			{Name: "host-a", LanA: "10.1.0.1"},
			{Name: "host-b", LanA: "10.1.0.2", LanB: "fe80::2%lanb"},
		},
	}
	for _, c := range []struct {
		e    evidence
		want string // "" if the host cannot be identified
	}{
		{
			evidence{keys: []string{"host-a"}, addresses: []net.IP{net.ParseIP("10.1.0.2")}, hostname: "host-b"},
			"host-a",
		},
		{
			evidence{
				keys:      []string{"host-a", "host-b"},
				addresses: []net.IP{net.ParseIP("10.1.0.2")},
				hostname:  "host-a",
			},
			"host-b",
		},
		{evidence{addresses: []net.IP{net.ParseIP("fe80::2")}}, "host-b"},
		{evidence{hostname: "host-a"}, "host-a"},
		{evidence{hostname: "laptop"}, ""},
	} {
		got, err := c.e.host(site)
		if got != c.want || (err != nil) != (c.want == "") {
			t.Errorf("host(%+v) = %q, %v; want %q", c.e, got, err, c.want)
		}
	}
}

func TestParseCPUs(t *testing.T) {
	for text, want := range map[string][]int{"": nil, "0": {0}, "0-2,5": {0, 1, 2, 5}} {
		if got, err := parseCPUs(text); err != nil || !slices.Equal(got, want) {
			t.Errorf("parseCPUs(%q) = %v, %v; want %v", text, got, err, want)
		}
	}
	for _, text := range []string{"x", "-1", "3-1", "0-99999999", "1,"} {
		if got, err := parseCPUs(text); err == nil {
			t.Errorf("parseCPUs(%q) = %v; want an error", text, got)
		}
	}
}

func TestEvaluateCertificate(t *testing.T) {
	sites := [2]string{t.TempDir() + "/a", t.TempDir() + "/b"}
	for _, dir := range sites {
		a, err := pki.Init(dir, "north")
		if err == nil {
			err = a.Host("host-a")
		}
		if err == nil {
			err = a.Operator("eva", "OPERATOR")
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	load := func(dir, name string) *x509.Certificate {
		c, err := pki.Load(filepath.Join(dir, name+".crt"))
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	ca := load(sites[0], "ca")
	for _, c := range []struct {
		name string
		own  *x509.Certificate
		want []string
	}{
		{"good", load(sites[0], "host-a"), []string{"ok valid until"}},
		{"of another site", load(sites[1], "host-a"), []string{"critical is not accepted"}},
		{"of a user", load(sites[0], "eva"), []string{"critical is not accepted"}},
	} {
		t.Run(c.name, func(t *testing.T) { expect(t, evaluateCertificate("host-a", c.own, ca), c.want...) })
	}
}

func TestEchoesOfEachSizeAreCounted(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root may send ICMP")
	}
	for _, address := range []string{"127.0.0.1", "::1"} {
		got, err := echo(t.Context(), address, address, []int{64, 1500, maxPacket}, 2)
		if err != nil || !slices.Equal(got, []int{2, 2, 2}) {
			t.Errorf("echo(%s) = %v, %v; want 2 answers of each size", address, got, err)
		}
	}
}

func TestMissingDirUsesParentVolume(t *testing.T) {
	dir := t.TempDir()
	there, err := statVolume(dir)
	if err != nil {
		t.Fatal(err)
	}
	there.measureSyncs()
	if there.failed == nil && len(there.syncs) != syncTries {
		t.Errorf("%d writes were timed; want %d", len(there.syncs), syncTries)
	}
	later, err := statVolume(dir + "/state/raft")
	if err != nil || later.exists || later.kind != there.kind {
		t.Errorf("statVolume(missing folder) = %+v, %v; want the file system of its parent: %+v", later, err, there)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("the check left %v, %v; want nothing", left, err)
	}
}

func TestMissingCgroupsAreAWarning(t *testing.T) {
	root := t.TempDir()
	if f := evaluateLimits(root); f.Severity != Warning || !strings.Contains(f.Summary, "cpu, memory, io") {
		t.Errorf("without control groups = %+v; want a warning", f)
	}
	dir := filepath.Join(root, "sys/fs/cgroup")
	if err := errors.Join(os.MkdirAll(dir, 0o700),
		os.WriteFile(filepath.Join(dir, "cgroup.controllers"), []byte("cpuset cpu io memory hugetlb\n"),
			0o600)); err != nil {
		t.Fatal(err)
	}
	if f := evaluateLimits(root); f.Severity != OK {
		t.Errorf("with all controllers = %+v; want OK", f)
	}
}
