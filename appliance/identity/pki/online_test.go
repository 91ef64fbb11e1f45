package pki

import (
	"bytes"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"bumpless/appliance/config"
	"bumpless/migrate/link"
)

func valueOf[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newOnline(t testing.TB) Online {
	o := Online{Dir: t.TempDir(), Host: "host-a"}
	check(t, o.Create("north"))
	return o
}

func joined(t testing.TB, o Online, name string, server bool) Online {
	h := Online{Dir: t.TempDir(), Host: name}
	cert := valueOf(o.IssueHost([]byte(valueOf(Request(h.Dir, name))), name, server))
	check(t, Install(h.Dir, name, cert, valueOf(LoadTrust(o.Dir)).PEM()))
	return h
}

func leafOf(text []byte) *x509.Certificate {
	block, _ := pem.Decode(text)
	return valueOf(x509.ParseCertificate(block.Bytes))
}

func TestCreateCanBeRepeatedAfterEachStep(t *testing.T) {
	files := []string{"host-a.ca-key", "ca.crt", "host-a.key", "host-a.crt"} // oldest first
	for done := range len(files) + 1 {
		o := newOnline(t)
		before := valueOf(LoadTrust(o.Dir))
		for _, file := range files[done:] {
			check(t, os.Remove(filepath.Join(o.Dir, file)))
		}
		check(t, o.Create("north"))
		after := valueOf(LoadTrust(o.Dir))
		if own := valueOf(o.Certificate()); after.IssuerOf(own) == nil || !IsServer(own) {
			t.Errorf("after %d steps: the host has no server's certificate from the CA", done)
		}
		if done >= 2 && !SameCA(before.Newest(), after.Newest()) {
			t.Errorf("after %d steps: the CA was replaced", done)
		}
	}
}

func TestOnlyAServerGetsTheKey(t *testing.T) {
	a := newOnline(t)
	b, w := joined(t, a, "host-b", true), joined(t, a, "witness", false)
	if _, err := b.Sign("test", nil); !errors.Is(err, ErrNoKey) {
		t.Errorf("Sign() without the key = %v; want ErrNoKey", err)
	}
	check(t, b.ImportKeys(valueOf(a.ExportKeys(valueOf(b.Certificate())))))
	check(t, valueOf(LoadTrust(w.Dir)).Verify("test", []byte("x"), valueOf(b.Sign("test", []byte("x")))))

	asServer := []byte(valueOf(Request(t.TempDir(), "host-b")))
	renewed := leafOf(valueOf(a.Renew(asServer, valueOf(w.Certificate()))))
	if renewed.Subject.CommonName != "witness" || !slices.Equal(renewed.DNSNames, []string{"witness"}) {
		t.Errorf("the witness has obtained a certificate for %v %v", renewed.Subject, renewed.DNSNames)
	}
	for name, c := range map[string]*x509.Certificate{
		"a witness": valueOf(w.Certificate()), "a renewed witness": renewed,
		"another site's server": valueOf(newOnline(t).Certificate()),
	} {
		if _, err := a.ExportKeys(c); err == nil {
			t.Errorf("%s has got the CA's key", name)
		}
	}
}

func TestRenewalsShareOneSerialNumber(t *testing.T) {
	a := newOnline(t)
	c := valueOf(a.Certificate())
	want := link.Serial(c.SerialNumber)
	for i := range uint64(3) {
		c = leafOf(valueOf(a.Renew([]byte(valueOf(Request(t.TempDir(), "x"))), c)))
		if first, n := link.Renewal(c); first != want || n != i+1 || !IsServer(c) || link.Serial(c.SerialNumber) == want {
			t.Errorf("Renewal() = %s, %d; want %s, %d, in a new certificate of a server", first, n, want, i+1)
		}
	}
}

func TestLoginNeedsASignedAccountAndEndsWithIt(t *testing.T) {
	a, request := newOnline(t), []byte(valueOf(Request(t.TempDir(), "host-a")))
	account := valueOf(a.SignAccount(config.User{Name: "host-a", Role: "VIEWER", Password: "hash"}))
	raised, reset := account, account
	raised.Role, reset.Password = "ENGINEER", "other"
	for _, u := range []config.User{raised, reset, {Name: "eve", Role: "ENGINEER"}, valueOf(newOnline(t).SignAccount(account))} {
		if _, err := a.IssueLogin(request, u); err == nil {
			t.Errorf("IssueLogin(%v) = nil; want a refusal", u)
		}
	}
	first := leafOf(valueOf(a.IssueLogin(request, account)))
	for _, c := range []*x509.Certificate{first, leafOf(valueOf(a.Renew(request, first)))} {
		if RoleOf(c) != "VIEWER" || c.VerifyHostname("host-a") == nil || len(c.ExtKeyUsage) != 1 {
			t.Errorf("a user with a host's name has got %v, %v, %v", c.Subject, c.DNSNames, c.ExtKeyUsage)
		}
		check(t, CheckLogin(c, config.Site{Users: []config.User{account}}))
		for _, users := range [][]config.User{nil, {raised}, {reset}} {
			if CheckLogin(c, config.Site{Users: users}) == nil {
				t.Errorf("CheckLogin() with the accounts %v = nil; want an error", users)
			}
		}
	}
}

func TestAThiefCannotAddACAThatNoSuccessorCanRetire(t *testing.T) {
	a := newOnline(t)
	s, key := valueOf(a.signer()), valueOf(newKey())
	template := caTemplate(pkix.Name{CommonName: "thief", SerialNumber: strconv.Itoa(math.MaxInt)}, time.Now())
	last := ca{
		cert:       valueOf(sign(template, template, &key.PublicKey, key)),
		succession: valueOf(sign(template, s.cert, &key.PublicKey, s.key)),
	}
	check(t, errors.Join(s.trust.Merge(Trust{[]ca{last}}).Save(a.Dir), a.Rotate(), a.Retire()))
	if active := valueOf(LoadTrust(a.Dir)).Active(); len(active) != 1 || SameCA(active[0], s.cert) {
		t.Errorf("after a rotation, %d CAs are active; want only a new CA", len(active))
	}
}

func TestMergeTakesOnlyProvedChanges(t *testing.T) {
	a, hostile := newOnline(t), newOnline(t)
	thief := Online{Dir: t.TempDir(), Host: "host-a"}
	check(t, os.CopyFS(thief.Dir, os.DirFS(a.Dir)))
	first := valueOf(LoadTrust(a.Dir))
	check(t, errors.Join(a.Rotate(), hostile.Rotate(), hostile.Adopt(first)))
	both := valueOf(LoadTrust(a.Dir))
	check(t, a.Retire())
	second := valueOf(LoadTrust(a.Dir))
	check(t, errors.Join(a.Rotate(), a.Retire(), thief.Rotate(), thief.Retire(), thief.Rotate()))
	third, foreign := valueOf(LoadTrust(a.Dir)), valueOf(LoadTrust(hostile.Dir))
	borrowed := Trust{[]ca{{cert: foreign.Newest(), succession: both.cas[0].succession}}}
	unsigned := Trust{[]ca{both.cas[0], {cert: first.Newest(), retirement: []byte{1}}}}

	for _, c := range []struct {
		name               string
		own, offered, want Trust
	}{
		{"a successor", first, both, both},
		{"a retirement", both, second, second},
		{"two missed rotations", first, third, third},
		{"an old list", third, both, third},
		{"another CA, which retires ours", first, foreign, first},
		{"another CA with a borrowed proof", first, borrowed, first},
		{"a retirement without proof", both, unsigned, both},
		{"successors that a retired key has signed", second, valueOf(LoadTrust(thief.Dir)), second},
	} {
		if got := c.own.Merge(c.offered); !bytes.Equal(got.PEM(), c.want.PEM()) {
			t.Errorf("%s: Merge() has %d CAs, %d active; want %d, %d", c.name, len(got.All()), len(got.Active()),
				len(c.want.All()), len(c.want.Active()))
		}
	}
	if len(third.Active()) != 1 || len(third.All()) != 3 {
		t.Errorf("after two rotations: %d CAs, %d active; want 3, 1", len(third.All()), len(third.Active()))
	}
}

func FuzzParseTrust(f *testing.F) {
	a := newOnline(f)
	own := valueOf(LoadTrust(a.Dir))
	f.Add(own.PEM())
	check(f, errors.Join(a.Rotate(), a.Retire()))
	f.Add(valueOf(LoadTrust(a.Dir)).PEM())
	f.Fuzz(func(t *testing.T, text []byte) {
		if offered, err := ParseTrust(text); err == nil && len(own.Merge(offered).Active()) == 0 {
			t.Error("Merge() has left no CA")
		}
	})
}

func TestSignTurnsNoOtherRoleIntoAHost(t *testing.T) {
	dir := t.TempDir()
	a := valueOf(Init(dir, "north"))
	check(t, a.Operator("alice", "VIEWER"))
	users, fresh := valueOf(readKeys(filepath.Join(dir, "alice.key")))[0], valueOf(newKey())
	for name, request := range map[string][]byte{
		"a user's key": valueOf(x509.CreateCertificateRequest(rand.Reader,
			&x509.CertificateRequest{Subject: pkix.Name{CommonName: "host-a"}}, users)),
		"a user's name": valueOf(x509.CreateCertificateRequest(rand.Reader,
			&x509.CertificateRequest{Subject: pkix.Name{CommonName: "alice"}}, fresh)),
		"a user's role": valueOf(x509.CreateCertificateRequest(rand.Reader,
			&x509.CertificateRequest{Subject: pkix.Name{CommonName: "bob", OrganizationalUnit: []string{"VIEWER"}}}, fresh)),
	} {
		if _, err := a.Sign(encode("CERTIFICATE REQUEST", request)); err == nil {
			t.Errorf("Sign() of a request with %s = nil; want an error", name)
		}
	}
}
