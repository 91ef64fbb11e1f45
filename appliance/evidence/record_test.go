package evidence

import (
	"bytes"
	"crypto/x509"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"bumpless/appliance/identity/pki"
)

// site is a test fixture with a CA and the signers of two hosts and one user.
type site struct {
	t         *testing.T
	authority *x509.CertPool
	a, b, eva *Signer
}

func newSite(t *testing.T) site {
	t.Helper()
	dir := t.TempDir()
	ca, err := pki.Init(dir, "north")
	if err != nil {
		t.Fatal(err)
	}
	s := site{t: t}
	if err := ca.Operator("eva", "ENGINEER"); err != nil {
		t.Fatal(err)
	}
	for _, host := range []string{"host-a", "host-b"} {
		if err := ca.Host(host); err != nil {
			t.Fatal(err)
		}
	}
	if s.authority, err = Authority(filepath.Join(dir, "ca.crt")); err != nil {
		t.Fatal(err)
	}
	load := func(name string) *Signer {
		signer, err := LoadSigner(filepath.Join(dir, name+".crt"), filepath.Join(dir, name+".key"))
		if err != nil {
			t.Fatal(err)
		}
		return signer
	}
	s.a, s.b, s.eva = load("host-a"), load("host-b"), load("eva")
	return s
}

// by returns a function that signs an envelope with each of the signers.
func (s site) by(signers ...*Signer) func(Envelope) []Signature {
	return func(e Envelope) (list []Signature) {
		for _, signer := range signers {
			sig, err := signer.Sign(e)
			if err != nil {
				s.t.Fatal(err)
			}
			list = append(list, sig)
		}
		return list
	}
}

func (s site) write(store *Store, at int64, text string) Envelope {
	s.t.Helper()
	e, err := store.Write(Record{
		Site:    "north",
		Writer:  "host-a",
		Kind:    Move,
		BeganMs: at,
		EndedMs: at,
		Text:    text,
		Outcome: OutcomeMoved,
		Verdict: Passed,
		Event:   text,
	}, s.by(s.a, s.b))
	if err != nil {
		s.t.Fatal(err)
	}
	return e
}

func open(t *testing.T, dir string) *Store {
	t.Helper()
	s, err := Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestVerifyDetectsMissingAndChangedRecords(t *testing.T) {
	s := newSite(t)
	store := open(t, t.TempDir())
	var list []Envelope
	for i, text := range []string{"one", "two", "three", "four"} {
		list = append(list, s.write(store, int64(i+1), text))
	}
	report := func(list ...Envelope) string {
		r, err := Verify(list, s.authority, nil)
		if err != nil {
			return err.Error()
		}
		var problems []string
		for _, c := range r.Records {
			if c.Problem != "" {
				problems = append(problems, c.Problem)
			}
		}
		problems = append(problems, r.Missing...)
		if r.Sound() != (len(problems) == 0) {
			t.Errorf("Sound() = %v with %q", r.Sound(), problems)
		}
		return strings.Join(problems, "; ")
	}
	changed := list[1]
	changed.Payload = bytes.ReplaceAll(changed.Payload, []byte("two"), []byte("2.0"))
	alone, byUser := list[1], list[1]
	alone.Signatures = alone.Signatures[:1]
	byUser.Signatures = s.by(s.a, s.eva)(byUser)
	for _, c := range []struct {
		name  string
		given []Envelope
		want  string // "" for nothing
	}{
		{"all", list, ""},
		{"all, in another order and twice", []Envelope{list[3], list[1], list[0], list[2], list[1]}, ""},
		{"without the oldest", list[1:], ""},
		{"without one", []Envelope{list[0], list[2], list[3]}, "-2 is missing"},
		{"without two", []Envelope{list[0], list[3]}, "are missing"},
		{"a changed one", []Envelope{list[0], changed, list[2]}, "the record was changed"},
		{"signed by one host", []Envelope{alone}, "only host host-a has signed it"},
		{"signed by a user", []Envelope{byUser}, "is not a host"},
		{"of another site", []Envelope{newSite(t).write(open(t, t.TempDir()), 1, "x")},
			"was not issued by this site's CA"},
	} {
		if got := report(c.given...); (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: Verify() reports %q; want %q", c.name, got, c.want)
		}
	}
}

// Without this rule, an attacker with root on one host could forge another host's measurements.
func TestMeasurementNeedsItsHostsSignature(t *testing.T) {
	s := newSite(t)
	value := 42.0
	measured := func(by string) Record {
		return Record{
			Site:     "north",
			Writer:   "host-a",
			Kind:     Move,
			Outcome:  OutcomeMoved,
			Measured: []Measurement{{Host: by, Guest: "g", MinBlackoutMs: &value, Instances: 1}},
			Limits:   WithinBudget("g", 300),
		}.Evaluate()
	}
	invented := measured("host-b")
	invented.Measured = nil
	flattered := measured("host-b")
	flattered.Outcome = "rolled-back"
	for _, c := range []struct {
		name, want string
		record     Record
	}{
		{"measured by a signer", "", measured("host-b")},
		{"measured by a host that did not sign", "host host-c, which measured blackout of guest g, has not signed it",
			measured("host-c")},
		{"without its measurement", "do not give the result that it states for blackout of guest g", invented},
		{"with a false verdict", `it states the verdict "passed", but its measurements give "failed"`, flattered},
	} {
		e, err := open(t, t.TempDir()).Write(c.record, s.by(s.a, s.b))
		if err != nil {
			t.Fatal(err)
		}
		r, err := Verify([]Envelope{e}, s.authority, nil)
		if err != nil || (r.Records[0].Problem == "") != (c.want == "") ||
			!strings.Contains(r.Records[0].Problem, c.want) {
			t.Errorf("%s: Verify() reports %q, %v; want %q", c.name, r.Records[0].Problem, err, c.want)
		}
	}
}

func TestStoreSurvivesDamageWithoutReusingNumbers(t *testing.T) {
	s := newSite(t)
	dir := t.TempDir()
	store := open(t, dir)
	first := s.write(store, 1, "one")
	second := s.write(store, 2, "two")
	r, err := second.Record()
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, r.ID+".json"), []byte("{torn"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "x.json.new"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	_ = open(t, dir)
	store = open(t, dir) // damaged files must also count after a second restart
	if list := store.List(); len(list) != 1 || len(store.Damaged()) != 1 || !store.HasEvent("one") ||
		store.HasEvent("two") {
		t.Errorf("after damage: %d records, set aside %q; want the first one, and the second one set aside", len(list),
			store.Damaged())
	}
	third := s.write(store, 3, "three")
	report, err := Verify([]Envelope{first, third}, s.authority, nil)
	if err != nil || len(report.Missing) != 1 || !strings.Contains(report.Missing[0], r.ID) {
		t.Errorf("Verify() = %q, %v; want %s to be reported missing", report.Missing, err, r.ID)
	}
}

func TestStoreKeepsRecordsUnchangedAndEvictsOldest(t *testing.T) {
	s := newSite(t)
	store := open(t, t.TempDir())
	first := s.write(store, 1, "one")
	if err := store.Add(first); err != nil {
		t.Errorf("Add() of an identical record = %v; want nil", err)
	}
	forged := first
	forged.Payload = bytes.ReplaceAll(forged.Payload, []byte("one"), []byte("1.0"))
	if err := store.Add(forged); err == nil {
		t.Error("Add() of different content with the same ID = nil; want an error")
	}
	s.write(store, 2, "two")
	store.bytes += maxStored
	s.write(store, 3, "three")
	if list := store.List(); len(list) != 1 || list[0].Text != "three" {
		t.Errorf("a full store holds %d records; want the newest one", len(list))
	}
}

func TestPageShowsProblemsAndEscapesHTML(t *testing.T) {
	value := 412.0
	r := Report{
		Missing: []string{"record x is missing"},
		Records: []Checked{
			{SignedBy: []string{"host-a", "witness"}, Record: Record{
				ID:      "host-a-abcd-1",
				Text:    "<script>x</script>",
				Outcome: OutcomeMoved,
				Limits:  WithinBudget("g", 300),
				Measured: []Measurement{
					{Host: "witness", Guest: "g", GapMs: 422, MinBlackoutMs: &value},
					{Host: "host-a", Guest: "g", Problem: "its clock was set"},
				},
			}.Evaluate()},
		},
	}
	var page bytes.Buffer
	if err := Page(&page, r, "Checked today."); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"record x is missing",
		"missing or invalid",
		"412 to 422 ms",
		"Verdict: failed: blackout of guest g: 412 to 422 ms, at most 300 ms",
		"Signed by host-a, witness",
		"&lt;script&gt;",
		"no blackout measured: its clock was set",
	} {
		if !strings.Contains(page.String(), want) {
			t.Errorf("the page does not contain %q", want)
		}
	}
}

func TestReadRejectsOversizedRecord(t *testing.T) {
	endless := &zeros{}
	_, err := Read(io.MultiReader(strings.NewReader(`{"payload":"`), endless))
	if err == nil || !strings.Contains(err.Error(), "record 1: more than") || endless.read > 4*maxFile {
		t.Errorf("Read() = %v after %d bytes; want it refused at %d", err, endless.read, maxFile)
	}
}

// zeros is a reader that returns up to 100 MB of the character '0'.
type zeros struct{ read int }

func (z *zeros) Read(b []byte) (int, error) {
	if z.read > 100<<20 {
		return 0, io.EOF
	}
	z.read += len(b)
	return copy(b, bytes.Repeat([]byte("0"), len(b))), nil
}

// FuzzRead checks that Read and Verify never panic on arbitrary input.
func FuzzRead(f *testing.F) {
	r := Record{
		Version: 1,
		ID:      "host-a-abcd-1",
		Chain:   "host-a-abcd",
		Number:  1,
		Writer:  "host-a",
		Kind:    Note,
		About:   "host-a-abcd-1",
	}
	e, err := seal(r)
	if err != nil {
		f.Fatal(err)
	}
	e.Signatures = []Signature{{Sig: []byte("x"), Certificate: []byte("y")}}
	b, err := json.Marshal(e)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(b)
	f.Add(append(b, b[:20]...))
	f.Add([]byte(`{"payloadType":"application/vnd.in-toto+json","payload":"e30="}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		list, err := Read(bytes.NewReader(b))
		if err != nil {
			return
		}
		_, _ = Verify(list, x509.NewCertPool(), nil) // only panics count
	})
}

func TestVerifyIgnoresTheSignatureOfARevokedCertificate(t *testing.T) {
	s := newSite(t)
	store := open(t, t.TempDir())
	list := []Envelope{s.write(store, 1, "before"), s.write(store, 3, "after")}
	list[1].Signatures[1].KeyID = "1234" // the signature does not cover it
	r, err := Verify(list, s.authority, func(serial string, atMs int64) bool {
		return serial == s.b.pair().Leaf.SerialNumber.Text(16) && atMs > 2
	})
	if err != nil || r.Records[0].Problem != "" || !strings.Contains(r.Records[1].Problem, `"host-b" is revoked`) {
		t.Errorf("Verify() = %+v, %v; want only the second record to be unsound", r, err)
	}
}
