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

// newcomer is a fake Machine that records the setup data that it receives.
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

// serve runs a new machine's server on the loopback interface and returns its URL.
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
	s := &http.Server{Handler: handler("1.2", m), ErrorLog: discardLog}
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
	if request, err := p.Give(t.Context(), place); request != "a request" ||
		err != nil || machine.place.Site != place.Site {
		t.Errorf("Give() = %q, %v; the machine got %+v", request, err, machine.place)
	}
	if message, err := p.Certify(t.Context(), "a certificate"); message != "starts with a certificate" || err != nil {
		t.Errorf("Certify() = %q, %v", message, err)
	}
	machine.fails = errors.New("the site file has no host host-a")
	if _, err := p.Give(t.Context(), place); err == nil ||
		!strings.Contains(err.Error(), "the new machine reports: the site file has no host host-a") {
		t.Errorf("Give() = %v; want the machine's error text", err)
	}
}

func TestNothingIsSentToAMachineWithAnotherCode(t *testing.T) {
	machine := &newcomer{}
	p := partnerAt(t, NewCode(), serve(t, NewCode(), machine))
	if _, err := p.Give(t.Context(), Place{Site: "secret"}); !errors.Is(err, errOtherCode) || machine.place.Site != "" {
		t.Errorf("Give() = %v, and the machine got %q; want %v and nothing", err, machine.place.Site, errOtherCode)
	}
}

// Any machine on the LAN can see the new machine's certificate, but that is not enough to set it up.
func TestMachineRejectsWrongCode(t *testing.T) {
	machine, code := &newcomer{}, NewCode()
	url := serve(t, code, machine)
	p := partnerAt(t, NewCode(), url)
	p.http.Transport.(*http.Transport).TLSClientConfig.VerifyConnection = nil
	if _, err := p.Give(context.Background(), Place{Site: "false"}); err == nil || machine.place.Site != "" {
		t.Errorf("Give() = %v, and the machine took %q; want it refused", err, machine.place.Site)
	}
}

// fakeConn is a connection with a given remote address.
type fakeConn struct {
	net.Conn
	from net.IP
}

func (s fakeConn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: s.from} }
func (s fakeConn) Close() error         { return nil }

// fakeListener accepts one connection from each address in left, and then behaves as if it were closed.
type fakeListener struct {
	net.Listener
	left []net.IP
}

func (v *fakeListener) Accept() (net.Conn, error) {
	if len(v.left) == 0 {
		return nil, net.ErrClosed
	}
	from := v.left[0]
	v.left = v.left[1:]
	return fakeConn{from: from}, nil
}

func TestListenerLimitsConnections(t *testing.T) {
	near, far := net.ParseIP("fe80::1"), net.ParseIP("2001:db8::1")
	v := &fakeListener{left: []net.IP{far, near, near, near}}
	l := localListener{v, make(chan struct{}, 1)}
	first, err := l.Accept()
	if err != nil || !first.RemoteAddr().(*net.TCPAddr).IP.Equal(near) {
		t.Fatalf("Accept() = %v, %v; want the neighbour", first, err)
	}
	first.Close()
	if _, err := l.Accept(); err != nil {
		t.Errorf("Accept() after the first one has gone = %v; want the next", err)
	}
	if c, err := l.Accept(); err == nil {
		t.Errorf("Accept() = %v; want no connection while the limit is reached", c)
	}
}

func TestParseCode(t *testing.T) {
	for typed, want := range map[string]string{
		"ABCD-EFGH-JKLM-NPQR": "", "abcdefgh jklm npqr": "", "ABCD-EFGH-JKLM": "you typed 12",
		"ABCD-EFGH-JKLM-NPQ0": `cannot contain "0"`, "": "you typed 0",
	} {
		got, err := ParseCode(typed)
		if want == "" && (err != nil || got != "ABCD-EFGH-JKLM-NPQR") || want != "" &&
			(err == nil || !strings.Contains(err.Error(), want)) {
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
