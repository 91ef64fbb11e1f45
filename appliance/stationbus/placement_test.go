package stationbus

import (
	"bytes"
	"crypto/x509"
	"log/slog"
	"path/filepath"
	"reflect"
	"testing"

	"bumpless/appliance/config"
	"bumpless/appliance/identity/pki"
	"bumpless/ha/agent"
	"bumpless/migrate/link"
)

// newArbiters returns an Arbiter for each host of a new site, and for a user who has the name of a server.
func newArbiters(t testing.TB) map[string]Arbiter {
	dir := t.TempDir()
	authority, err := pki.Init(dir, "test")
	if err != nil {
		t.Fatal(err)
	}
	site := config.NewLive(config.Site{Hosts: []config.Host{
		{Name: "a", Role: config.Server}, {Name: "b", Role: config.Server}, {Name: "user", Role: config.Server},
		{Name: "witness", Role: config.Witness},
	}})
	arbiters := map[string]Arbiter{}
	for _, name := range []string{"a", "b", "witness", "user"} {
		if name == "user" {
			err = authority.Operator(name, "ENGINEER")
		} else {
			err = authority.Host(name)
		}
		if err != nil {
			t.Fatal(err)
		}
		path := filepath.Join(dir, name)
		tls, err := link.Files{Cert: path + ".crt", Key: path + ".key", CA: filepath.Join(dir, "ca.crt")}.Load()
		if err != nil {
			t.Fatal(err)
		}
		arbiters[name] = Arbiter{Presence: NewPresence(site, name, slog.New(slog.DiscardHandler)), TLS: tls}
	}
	return arbiters
}

var takenOver = agent.Placement{Guest: "main1", Site: "s", Epoch: 7, MayRun: map[string]uint64{"b": 7}}

func signedBy(t testing.TB, a Arbiter) []byte {
	payload, err := signPlacement(takenOver, a.TLS.Certificates[0])
	if err != nil {
		t.Fatal(err)
	}
	return payload
}

func TestOnlyAServerOfTheSiteCanSignAPlacement(t *testing.T) {
	site := newArbiters(t)
	valid := signedBy(t, site["b"])
	withTrailer := append(bytes.Clone(valid), 0, 1, 0xa0, 0, 0x88, 0xfb)
	if p, err := verifyPlacement(withTrailer, site["a"].trust); err != nil || !reflect.DeepEqual(p, takenOver) {
		t.Errorf("verifyPlacement() = %+v, %v; want %+v", p, err, takenOver)
	}
	for name, payload := range map[string][]byte{
		"a server of another site": signedBy(t, newArbiters(t)["b"]),
		"a witness":                signedBy(t, site["witness"]),
		"a user":                   signedBy(t, site["user"]),
		"a changed epoch":          bytes.Replace(valid, []byte(`"epoch":7`), []byte(`"epoch":9`), 1),
		"a truncated frame":        valid[:len(valid)-1],
	} {
		if _, err := verifyPlacement(payload, site["a"].trust); err == nil {
			t.Errorf("verifyPlacement() accepts %s", name)
		}
	}
}

func FuzzVerifyPlacement(f *testing.F) {
	f.Add(signedBy(f, newArbiters(f)["b"]))
	f.Fuzz(func(t *testing.T, payload []byte) {
		p, err := verifyPlacement(payload, func(*x509.Certificate) error { return nil })
		if err == nil && !reflect.DeepEqual(p, takenOver) {
			t.Errorf("verifyPlacement() = %+v, which no host has signed", p)
		}
	})
}
