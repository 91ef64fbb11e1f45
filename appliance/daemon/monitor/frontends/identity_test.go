package frontends

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/identity/pki"
)

func TestAGeneratedIdentityChangesOnlyWithTheAddress(t *testing.T) {
	site := config.Site{Site: "north", StateDir: t.TempDir()}
	fingerprint := func(address string) string {
		identity, err := Identity(site, config.Host{Name: "a", Management: config.HostManagement{Address: address}})
		if err != nil {
			t.Fatal(err)
		}
		if c, err := identity.Certificate(); err != nil || c.Leaf.VerifyHostname(address) != nil {
			t.Fatalf("Certificate() = %v; want a certificate for %s", err, address)
		}
		return identity.Fingerprint()
	}
	if first := fingerprint("10.0.0.1"); first != fingerprint("10.0.0.1") || first == fingerprint("fd00::1") {
		t.Errorf("the fingerprint %s does not follow the address", first)
	}
	if err := os.WriteFile(filepath.Join(site.StateDir, identityFile), []byte("damaged"), 0o600); err != nil {
		t.Fatal(err)
	}
	fingerprint("10.0.0.1")
}

func TestAFrontEndGetsNoKeyOfTheSite(t *testing.T) {
	site, host := config.Site{PKIDir: filepath.Join(t.TempDir(), "pki")}, config.Host{Name: "a"}
	ca, err := pki.Init(site.PKIDir, "north")
	if err != nil {
		t.Fatal(err)
	}
	own, err := newIdentity("utility", config.Host{Management: config.HostManagement{Address: "10.0.0.1"}})
	file := func(name string) string { return filepath.Join(site.PKIDir, name) }
	if err := errors.Join(err, ca.Host("a", net.IPv4(10, 0, 0, 1)), ca.Host("b", net.IPv4(10, 0, 0, 2)),
		ca.Operator("eva", api.Engineer), os.WriteFile(file("own.crt"), []byte(own.CertPEM), 0o600),
		os.WriteFile(file("own.key"), []byte(own.KeyPEM+"a secret comment\n"), 0o600)); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"a", "b", "eva", "ca", "own"} {
		site.Management.TLS = config.ServerCertificate{CertFile: file(name + ".crt"), KeyFile: file(name + ".key")}
		got, err := Identity(site, host)
		if name == "own" && (err != nil || got != own) {
			t.Errorf("Identity() with the utility's files = %v; want exactly their certificate and key", err)
		} else if name != "own" && (err == nil || !strings.Contains(err.Error(), "gives rights in the site")) {
			t.Errorf("Identity() with the files of %s = %v; want a refusal", name, err)
		}
	}
}

func TestAMissingFileIsReportedWithTheRemedy(t *testing.T) {
	_, err := readSmallFile(filepath.Join(t.TempDir(), "utility.crt"))
	if !errors.Is(err, os.ErrNotExist) || !strings.Contains(err.Error(), "copy the file to this host") {
		t.Errorf("readSmallFile() = %v; want a missing file and the remedy", err)
	}
}
