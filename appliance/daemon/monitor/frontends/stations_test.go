package frontends

import (
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/identity/pki"
)

func TestTheEngineBootCountAlwaysRises(t *testing.T) {
	path := filepath.Join(t.TempDir(), "boots")
	count := func(what string, last uint32, minutes int, want uint32) {
		t.Helper()
		if got, _ := countBoot(path, last, bootEpoch.Add(time.Duration(minutes)*time.Minute)); got != want {
			t.Errorf("%s: countBoot() = %d; want %d", what, got, want)
		}
	}
	count("first start", 0, 1000, 1000)
	count("restart in the same minute", 0, 1000, 1001)
	count("the clock was reset", 0, -1e7, 1002)
	if err := os.WriteFile(path, []byte("99999999999"), 0o600); err != nil {
		t.Fatal(err)
	}
	count("damaged file", 0, 1060, 1060)
	path = filepath.Join(path, "not a directory")
	count("failed disk", 1060, 1060, 1061)
}

func TestTheSNMPAgentGetsKeysAndNoPassphrases(t *testing.T) {
	file := filepath.Join(t.TempDir(), "passphrase")
	site := config.Site{Site: "north"}
	site.Management.SNMP.Users = []config.SNMPUser{{Name: "noc", AuthenticationFile: file, PrivacyFile: file}}
	settings := func(content, host string) (string, error) {
		if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		s, err := snmpSettings(site, host)
		text, _ := json.Marshal(s.Users) // it has only strings and bytes
		return string(text), err
	}
	a, err := settings("correct horse\n", "a")
	if err != nil || strings.Contains(a, "horse") {
		t.Errorf("the users are %s, %v; want keys only", a, err)
	}
	if again, _ := settings("correct horse", "a"); again != a {
		t.Error("a newline at the end of the file changes the keys")
	}
	if b, _ := settings("correct horse", "b"); b == a {
		t.Error("two hosts have the same keys")
	}
	if _, err := settings("secret7\n", "a"); err == nil || strings.Contains(err.Error(), "secret7") {
		t.Errorf("a short passphrase gives %v; want an error without the passphrase", err)
	}
}

func TestAScrapersCertificateAllowsOnlyItsOwnCheck(t *testing.T) {
	issue := func() (dir, token string) {
		dir = filepath.Join(t.TempDir(), "pki")
		ca, err := pki.Init(dir, "north")
		if err == nil {
			err = ca.Operator("eva", api.Engineer)
		}
		c, err2 := pki.Load(filepath.Join(dir, "eva.crt"))
		if err != nil || err2 != nil {
			t.Fatal(err, err2)
		}
		return dir, base64.RawURLEncoding.EncodeToString(c.Raw)
	}
	dir, token := issue()
	_, forged := issue()
	d := Deps{
		Self: "a", Config: config.NewLive(config.Site{PKIDir: dir}),
		AuthenticateCertificate: func(c *x509.Certificate) (api.Caller, error) {
			return api.Caller{Name: c.Subject.CommonName}, nil
		},
	}
	if c, err := d.scraper(token, api.Identify.Route); err != nil || c.Name != "eva" {
		t.Errorf("scraper() = %v, %v; want eva", c, err)
	}
	if c, err := d.scraper(token, api.Drain.Route); err == nil {
		t.Errorf("scraper() for a drain = %v; want a refusal", c)
	}
	for _, wrong := range []string{forged, token[:40], "?"} {
		if c, err := d.scraper(wrong, api.Identify.Route); api.RejectedCertificate(err) == "" {
			t.Errorf("scraper(%.20q) = %v, %v; want a refusal", wrong, c, err)
		}
	}
}
