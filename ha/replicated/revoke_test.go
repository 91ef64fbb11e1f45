package replicated

import (
	"strconv"
	"strings"
	"testing"
)

func TestARevokedCertificateStaysRevoked(t *testing.T) {
	s, by := NewState(), Requester{Name: "kim", Role: "ENGINEER"}
	revoke := func(serial string) Result {
		var r Result
		s, r = Apply(s, Command{
			By:                by,
			RevokeCertificate: &RevokeCertificate{Serial: serial, Name: "olga", Reason: "laptop stolen"},
		})
		return r
	}
	for range 2 { // a duplicate command is harmless
		if r := revoke("7a3b"); !r.OK() {
			t.Fatalf("revoke 7a3b: %v", r.Err())
		}
	}
	if !s.Revoked("7a3b") || s.Revoked("7a3") || len(s.Revocations) != 1 {
		t.Errorf("revoked are %v; want 7a3b alone", s.Revocations)
	}
	if last := s.Events[len(s.Events)-1]; last.Text != "certificate 7a3b of olga revoked (laptop stolen)" ||
		last.By != by {
		t.Errorf("the event is %+v", last)
	}
	for _, bad := range []string{"", "7A3B", "07a3", "7a:3b", "kim", strings.Repeat("1", 41)} {
		if r := revoke(bad); r.Code != Malformed {
			t.Errorf("revoke %q = %+v; want it refused as malformed", bad, r)
		}
	}
	for i := 1; i < MaxRevoked; i++ {
		if r := revoke(strconv.FormatInt(int64(0x10000+i), 16)); !r.OK() {
			t.Fatalf("revocation %d: %v", i+1, r.Err())
		}
	}
	if r := revoke("f00f"); r.Code != LimitExceeded || !s.Revoked("7a3b") {
		t.Errorf("one more than the bound = %+v; want it refused, and the first one kept", r)
	}
}

func TestRemovingOrReplacingAHostRevokesItsCertificates(t *testing.T) {
	by := Requester{Name: "kim", Role: "ENGINEER", AtMs: 1000}
	for _, c := range []Command{{RemoveHost: &RemoveHost{Host: "c"}}, {ReplaceHost: &ReplaceHost{Host: "c"}}} {
		l := site(t)
		for _, r := range []RegisterCertificate{{"c", "c1"}, {"c", "c2"}, {"c", "c2"}, {"b", "b1"}} {
			l.do(asHost("a"), Command{RegisterCertificate: &r})
		}
		l.do(by, c)
		list := l.state.Revocations
		if len(list) != 2 || !l.state.Revoked("c1") || !l.state.Revoked("c2") {
			t.Fatalf("revoked are %v; want c1 and c2", list)
		}
		if list.Voids("c1", 999) || !list.Voids("c1", 1001) || list.Voids("b1", 1001) {
			t.Errorf("%v: want only the signatures void that the host made after it was given up", list)
		}
		l.do(by, Command{RevokeCertificate: &RevokeCertificate{Serial: "c1"}})
		l.do(by, Command{RevokeCertificate: &RevokeCertificate{Serial: "c1", RetiredAtMs: 2000}})
		if !l.state.Revocations.Voids("c1", 999) || list.Voids("c1", 999) {
			t.Errorf("after `pki revoke`, the list is %v; want all signatures of c1 void", l.state.Revocations)
		}
	}
	if MayForward(site(t).state, "a", Command{By: asHost("a"), RegisterCertificate: &RegisterCertificate{"a", "b1"}}) {
		t.Error("MayForward() of RegisterCertificate = true; want false")
	}
}
