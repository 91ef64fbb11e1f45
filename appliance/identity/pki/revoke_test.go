package pki

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"bumpless/migrate/link"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestRevocationSparesTheNewCertificateOfARelay(t *testing.T) {
	dir := t.TempDir()
	a, err := Init(dir, "relays")
	must(t, err)
	list, err := link.OpenRevocations(filepath.Join(dir, RevocationFile), filepath.Join(dir, "ca.crt"))
	must(t, err)
	var old []string
	for _, relay := range []string{"10.0.1.2", "fd77::2"} {
		file := filepath.Join(dir, relayFile(relay)+".crt")
		must(t, a.Relay(relay))
		serial, err := SerialOf(file)
		must(t, err)
		if list.Has(serial) {
			t.Errorf("%s is revoked before Revoke was called", relay)
		}
		base := filepath.Join(a.dir, relayFile(relay))
		first, err := Load(base + ".crt")
		if err != nil {
			t.Fatal(err)
		}
		_, err = a.Revoke(first)
		err = errors.Join(err, os.Remove(base+".crt"), os.Remove(base+".key"), a.Relay(relay))
		must(t, err)
		old = append(old, serial)
		if serial, err = SerialOf(file); err != nil || list.Has(serial) {
			t.Errorf("the new certificate of %s is revoked, %v", relay, err)
		}
	}
	for _, serial := range old { // the second revocation has kept the first one
		if !list.Has(serial) {
			t.Errorf("%s is not revoked", serial)
		}
	}
}

func TestRevokeRejectsForeignCertificates(t *testing.T) {
	a, err := Init(t.TempDir(), "relays")
	must(t, err)
	other, err := Init(t.TempDir(), "relays")
	must(t, err)
	must(t, other.Relay("10.0.1.2"))
	for _, name := range []string{"10.0.1.2.crt", "ca.crt"} {
		c, err := Load(filepath.Join(other.dir, name))
		must(t, err)
		if _, err := a.Revoke(c); err == nil || !strings.Contains(err.Error(), "was not issued by the CA") {
			t.Errorf("Revoke() of another authority's %s = %v", name, err)
		}
	}
	if _, err := os.Stat(filepath.Join(a.dir, RevocationFile)); err == nil {
		t.Error("a failed Revoke() created a revocation list")
	}
}
