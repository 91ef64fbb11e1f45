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
		t.Errorf("the record is %+v", last)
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
