package login

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"bumpless/appliance/api"
	"bumpless/appliance/identity/pki"
)

func TestTheAddressOfTheLoginSelectsTheNetwork(t *testing.T) {
	p := Profile{Address: "10.2.0.1", AddressOf: "a", Hosts: []api.ProfileHost{
		{Name: "a", Addresses: []string{"10.1.0.1"}}, {Name: "b", Addresses: []string{"192.0.2.2", "10.1.0.2", "10.2.0.2"}},
	}}
	for i, want := range [][]string{{"10.2.0.1", "10.1.0.1"}, {"10.2.0.2", "10.1.0.2", "192.0.2.2"}} {
		if got := p.addresses(p.Hosts[i]); !slices.Equal(got, want) {
			t.Errorf("addresses(%s) = %v; want %v", p.Hosts[i].Name, got, want)
		}
	}
}

func TestALogoutMakesNoOtherSiteCurrent(t *testing.T) {
	f := Folder(t.TempDir())
	for _, site := range []string{"north", "south"} {
		if err := f.Add(&Profile{Site: site}, "10.1.0.1"); err != nil || f.Current() != site {
			t.Fatalf("after Add(%s) = %v, Current() = %q", site, err, f.Current())
		}
	}
	if err := f.Remove("south"); err != nil || f.Current() != "" || !slices.Equal(f.Sites(), []string{"north"}) {
		t.Errorf("after Remove() = %v: Current() = %q, Sites() = %v; want none, and north", err, f.Current(), f.Sites())
	}
}

// The name of a site comes from a server that is not verified yet, and a substation's name can have any character.
func TestEverySiteHasItsOwnDirectoryInTheFolder(t *testing.T) {
	outer := t.TempDir()
	f := Folder(filepath.Join(outer, "bumpless"))
	sites := []string{"../../escaped", "..", ".", "North 110/20 kV", `a\b:c`, "north", "x/../north", "north ", "%6Eorth"}
	for _, site := range sites {
		if err := f.Add(&Profile{Site: site}, "10.1.0.1"); err != nil || f.Current() != site {
			t.Errorf("after Add(%q) = %v, Current() = %q", site, err, f.Current())
		}
	}
	if got := slices.Sorted(slices.Values(f.Sites())); !slices.Equal(got, slices.Sorted(slices.Values(sites))) {
		t.Errorf("Sites() = %q; want %q", got, sites)
	}
	if entries, err := os.ReadDir(outer); err != nil || len(entries) != 1 {
		t.Errorf("next to the folder: %v, %v; want only the folder", entries, err)
	}
}

func TestAGreetingCannotControlTheTerminal(t *testing.T) {
	ca := pki.Online{Dir: t.TempDir(), Host: "a"}
	if err := ca.Create("north"); err != nil {
		t.Fatal(err)
	}
	cas, err := pki.LoadTrust(ca.Dir)
	if err != nil {
		t.Fatal(err)
	}
	for site, valid := range map[string]bool{"Nörd 110/20 kV": true, "north\x1b[8m": false, "a\nb": false, "a\u202eb": false} {
		message, _ := json.Marshal(offer{Site: site, Host: "a"}) // it has only strings
		if _, err := parseGreeting(api.Signed{Message: message, Signer: cas.PEM()}); (err == nil) != valid {
			t.Errorf("parseGreeting() for the site %q = %v; want it valid: %v", site, err, valid)
		}
	}
}

func TestARenewalMustProveTheCertificatesKey(t *testing.T) {
	ca := pki.Online{Dir: t.TempDir(), Host: "a"}
	if err := ca.Create("north"); err != nil {
		t.Fatal(err)
	}
	cert, err := ca.Certificate()
	if err != nil {
		t.Fatal(err)
	}
	text, _ := json.Marshal(secret{Certificate: cert.Raw, Proof: cert.Signature}) // it has only bytes
	if r, err := parseSecret("a", text); err == nil {
		t.Errorf("parseSecret() = %v; want an error", r.Renews.Subject)
	}
}

func FuzzParse(f *testing.F) {
	f.Add([]byte(`{"version":1,"site":"north","host":"a","hosts":[{"name":"a"}],"password":"x","certificate":"AA=="}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		if r, err := parseSecret("a", text); err == nil && r.Renews != nil {
			t.Error("a renewal has passed without a key")
		}
		if _, err := parseGreeting(api.Signed{Message: text}); err == nil {
			t.Error("a greeting has passed without a CA")
		}
		if p, err := parseProfile(text); err == nil && len(p.Local().Peers) == 0 {
			t.Error("a profile has passed without a host")
		}
	})
}
