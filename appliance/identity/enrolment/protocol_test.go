package enrolment

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"net/netip"
	"path/filepath"
	"testing"

	"bumpless/appliance/api"
	"bumpless/appliance/identity/pki"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newSite returns the identities of the hosts host-a and witness of a new CA, and a token of host-a.
func newSite(t testing.TB) (server, witness Server, token Token) {
	dir := t.TempDir()
	ca, err := pki.Init(dir, "north")
	must(t, err)
	trust, err := pki.LoadTrust(dir)
	must(t, err)
	identity := func(host string) Server {
		must(t, ca.Host(host))
		pair, err := tls.LoadX509KeyPair(filepath.Join(dir, host+".crt"), filepath.Join(dir, host+".key"))
		must(t, err)
		return Server{Pair: pair, CAs: trust.PEM()}
	}
	return identity("host-a"), identity("witness"), NewToken(trust.Newest(), "host-a", netip.IPv6Loopback(), false)
}

// wire is an api.Conn whose function answers each request.
type wire struct {
	api.Conn
	answer func(api.Signed) api.Signed
}

func (w wire) Call(_ context.Context, _ *api.Route, body []byte) ([]byte, error) {
	var request api.Signed
	if err := json.Unmarshal(body, &request); err != nil {
		return nil, err
	}
	return json.Marshal(w.answer(request))
}

func offerOf(t testing.TB, s Server, request api.Signed) api.Signed {
	response, err := s.Answer(request, Offer{Role: "server"})
	must(t, err)
	return response
}

func TestOnlyThePinnedServerIsBelieved(t *testing.T) {
	server, witness, token := newSite(t)
	stranger, _, _ := newSite(t)
	var earlier api.Signed
	offer, err := token.Offer(t.Context(), wire{answer: func(r api.Signed) api.Signed {
		earlier = offerOf(t, server, r)
		return earlier
	}}, "1")
	if err != nil || offer.Role != "server" {
		t.Fatalf("Offer() = %+v, %v; want the server's offer", offer, err)
	}
	for name, answer := range map[string]func(api.Signed) api.Signed{
		"another site with the same names": func(r api.Signed) api.Signed { return offerOf(t, stranger, r) },
		"a stranger who shows the site's CA": func(r api.Signed) api.Signed {
			return offerOf(t, Server{stranger.Pair, server.CAs}, r)
		},
		"a stranger who shows the server's certificate": func(r api.Signed) api.Signed {
			response := offerOf(t, stranger, r)
			response.Signer = earlier.Signer
			return response
		},
		"a stolen witness":  func(r api.Signed) api.Signed { return offerOf(t, witness, r) },
		"an earlier answer": func(api.Signed) api.Signed { return earlier },
		"a changed answer": func(r api.Signed) api.Signed {
			response := offerOf(t, server, r)
			response.Message = bytes.Replace(response.Message, []byte("server"), []byte("witness"), 1)
			return response
		},
	} {
		if _, err := token.Offer(t.Context(), wire{answer: answer}, "1"); !errors.Is(err, ErrImpostor) {
			t.Errorf("%s: Offer() = %v; want ErrImpostor", name, err)
		}
	}
}

// exchanged returns the request for an offer, and its response.
func exchanged(t testing.TB, server Server, token Token) (request, response api.Signed) {
	_, err := token.Offer(t.Context(), wire{answer: func(r api.Signed) api.Signed {
		request, response = r, offerOf(t, server, r)
		return response
	}}, "1")
	must(t, err)
	return request, response
}

func TestAnEavesdropperCannotUseAToken(t *testing.T) {
	server, _, token := newSite(t)
	request, _ := exchanged(t, server, token)
	known := func(hash string) bool { return hash == token.Hash() }
	if r, err := Open(api.GetOffer.Route, request, known); err != nil || r.Release != "1" {
		t.Fatalf("Open() = %+v, %v; want the request", r, err)
	}
	if _, err := Open(api.Join.Route, request, known); err != error(ErrUnknownToken) {
		t.Errorf("Open() for another route = %v; want ErrUnknownToken", err)
	}
	if _, err := Open(api.GetOffer.Route, request, func(string) bool { return false }); err != error(ErrUnknownToken) {
		t.Errorf("Open() for a cancelled token = %v; want ErrUnknownToken", err)
	}
	request.Message = []byte(`{"csr":"the eavesdropper's key"}`)
	if _, err := Open(api.GetOffer.Route, request, known); err != error(ErrUnknownToken) {
		t.Errorf("Open() for a changed message = %v; want ErrUnknownToken", err)
	}
}

// FuzzSigned treats its input as a request and as a response. Neither side may accept a new message.
func FuzzSigned(f *testing.F) {
	server, _, token := newSite(f)
	request, response := exchanged(f, server, token)
	f.Add(request.Message, request.Signer, request.Signature)
	f.Add(response.Message, response.Signer, response.Signature)
	f.Fuzz(func(t *testing.T, message, signer, signature []byte) {
		s := api.Signed{Message: message, Signer: signer, Signature: signature}
		_, err := Open(api.GetOffer.Route, s, func(hash string) bool { return hash == token.Hash() })
		if err == nil && !bytes.Equal(message, request.Message) {
			t.Errorf("the server accepts the forged request %q", message)
		}
		if token.verify(request, s) && !bytes.Equal(message, response.Message) {
			t.Errorf("the machine accepts the forged response %q", message)
		}
	})
}
