package replace

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"strings"
	"testing"
)

// newcomer notes what it gets.
type newcomer struct {
	place Place
	fails error
}

func (n *newcomer) Take(p Place) (string, error) {
	n.place = p
	return "a request", n.fails
}

func (n *newcomer) Certify(certificate string) (string, error) {
	return "starts with " + certificate, nil
}

// serve a new machine with a code on the loopback interface.
func serve(t *testing.T, code Code, m Machine) (url string) {
	t.Helper()
	k, err := code.keys()
	if err != nil {
		t.Fatal(err)
	}
	config, err := tlsConfig(k.machine, k.partner)
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := &http.Server{Handler: handler("1.2", m), ErrorLog: silent}
	go s.Serve(tls.NewListener(l, config))
	t.Cleanup(func() { s.Close() })
	return "https://" + l.Addr().String()
}

func partnerAt(t *testing.T, code Code, url string) *Partner {
	t.Helper()
	p, err := NewPartner(code)
	if err != nil {
		t.Fatal(err)
	}
	p.at = url
	return p
}

func TestThePartnerWithTheCodeSetsTheMachineUp(t *testing.T) {
	code, machine := NewCode(), &newcomer{}
	p := partnerAt(t, code, serve(t, code, machine))
	place := Place{Machine: []byte(`{"name":"host-a"}`), Site: "site: s", CA: "ca"}
	if request, err := p.Give(t.Context(), place); request != "a request" || err != nil || machine.place.Site != place.Site {
		t.Errorf("Give() = %q, %v; the machine got %+v", request, err, machine.place)
	}
	if said, err := p.Certify(t.Context(), "a certificate"); said != "starts with a certificate" || err != nil {
		t.Errorf("Certify() = %q, %v", said, err)
	}
	machine.fails = errors.New("the site file has no host host-a")
	if _, err := p.Give(t.Context(), place); err == nil || !strings.Contains(err.Error(), "the new machine says: the site file has no host host-a") {
		t.Errorf("Give() = %v; want the machine's own words", err)
	}
}

func TestNothingIsSentToAMachineWithAnotherCode(t *testing.T) {
	machine := &newcomer{}
	p := partnerAt(t, NewCode(), serve(t, NewCode(), machine))
	if _, err := p.Give(t.Context(), Place{Site: "secret"}); !errors.Is(err, errOtherCode) || machine.place.Site != "" {
		t.Errorf("Give() = %v, and the machine got %q; want %v and nothing", err, machine.place.Site, errOtherCode)
	}
}

// Whoever is on the LAN sees the machine's certificate, and still cannot set it up.
func TestAMachineObeysNobodyWithoutItsCode(t *testing.T) {
	machine, code := &newcomer{}, NewCode()
	url := serve(t, code, machine)
	p := partnerAt(t, NewCode(), url)
	p.http.Transport.(*http.Transport).TLSClientConfig.VerifyConnection = nil
	if _, err := p.Give(context.Background(), Place{Site: "false"}); err == nil || machine.place.Site != "" {
		t.Errorf("Give() = %v, and the machine took %q; want it refused", err, machine.place.Site)
	}
}

// stranger connects from the address that it is.
type stranger struct {
	net.Conn
	from net.IP
}

func (s stranger) RemoteAddr() net.Addr { return &net.TCPAddr{IP: s.from} }
func (s stranger) Close() error         { return nil }

// visits are accepted one after the other; then the listener is closed.
type visits struct {
	net.Listener
	left []net.IP
}

func (v *visits) Accept() (net.Conn, error) {
	if len(v.left) == 0 {
		return nil, net.ErrClosed
	}
	from := v.left[0]
	v.left = v.left[1:]
	return stranger{from: from}, nil
}

func TestOnlyAFewNeighboursAreHeard(t *testing.T) {
	near, far := net.ParseIP("fe80::1"), net.ParseIP("2001:db8::1")
	v := &visits{left: []net.IP{far, near, near, near}}
	l := neighbours{v, make(chan struct{}, 1)}
	first, err := l.Accept()
	if err != nil || !first.RemoteAddr().(*net.TCPAddr).IP.Equal(near) {
		t.Fatalf("Accept() = %v, %v; want the neighbour", first, err)
	}
	first.Close()
	if _, err := l.Accept(); err != nil {
		t.Errorf("Accept() after the first one has gone = %v; want the next", err)
	}
	if c, err := l.Accept(); err == nil {
		t.Errorf("Accept() = %v; want nobody while there is no room", c)
	}
}

func TestACodeIsTakenAsPeopleTypeIt(t *testing.T) {
	for typed, want := range map[string]string{
		"ABCD-EFGH-JKLM-NPQR": "", "abcdefgh jklm npqr": "", "ABCD-EFGH-JKLM": "this has 12", "ABCD-EFGH-JKLM-NPQ0": `no "0"`, "": "this has 0",
	} {
		got, err := ParseCode(typed)
		if want == "" && (err != nil || got != "ABCD-EFGH-JKLM-NPQR") || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("ParseCode(%q) = %q, %v; want %q", typed, got, err, want)
		}
	}
}

func FuzzParseCode(f *testing.F) {
	f.Add(string(NewCode()))
	f.Add("ÄBCD-EFGH-JKLM-NPQ")
	f.Fuzz(func(t *testing.T, typed string) {
		code, err := ParseCode(typed)
		if err != nil {
			return
		}
		if again, err := ParseCode(string(code)); again != code || err != nil {
			t.Errorf("ParseCode(%q) = %q, %v", code, again, err)
		}
	})
}
