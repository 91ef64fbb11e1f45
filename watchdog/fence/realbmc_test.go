package fence

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"math/big"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"
)

// smallBMC is a fake Redfish service that allows 8 sessions and never expires them. While busy is set, it answers
// requests for the ComputerSystem with 503.
type smallBMC struct {
	mu       sync.Mutex
	sessions int
	busy     bool
}

func (b *smallBMC) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch path := strings.TrimSuffix(r.URL.Path, "/"); {
	case r.Method == http.MethodDelete:
		b.sessions--
	case r.Method == http.MethodPost && b.sessions == 8:
		http.Error(w, "no session is free", http.StatusServiceUnavailable)
	case r.Method == http.MethodPost:
		b.sessions++
		w.Header().Set("X-Auth-Token", "t")
		w.Header().Set("Location", "/redfish/v1/Sessions/1")
		w.WriteHeader(http.StatusCreated)
	case path == "/redfish/v1":
		fmt.Fprint(w, `{"Systems":{"@odata.id":"/redfish/v1/Systems"},"Chassis":{"@odata.id":"/redfish/v1/Chassis"},
			"Links":{"Sessions":{"@odata.id":"/redfish/v1/Sessions"}}}`)
	case path == "/redfish/v1/Systems" || path == "/redfish/v1/Chassis":
		fmt.Fprintf(w, `{"Members":[{"@odata.id":"%s/1"}],"Members@odata.count":1}`, path)
	case path == "/redfish/v1/Chassis/1":
		fmt.Fprint(w, `{"Thermal":{"@odata.id":"/redfish/v1/Chassis/1/Thermal"}}`)
	case path == "/redfish/v1/Chassis/1/Thermal":
		fmt.Fprint(w, `{"Temperatures":[{"Name":"port 0",
			"ReadingCelsius":null,"UpperThresholdCritical":75,"Status":{"State":"Enabled","Health":"Critical"}}]}`)
	case b.busy:
		b.busy = false
		http.Error(w, "try again", http.StatusServiceUnavailable)
	default:
		fmt.Fprint(w, `{"@odata.id":"/redfish/v1/Systems/1","PowerState":"On"}`)
	}
}

// serve starts the service with a self-signed certificate like a real BMC's, which has a DNS name but no IP address.
func (b *smallBMC) serve(t *testing.T) Config {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	about := &x509.Certificate{
		SerialNumber: big.NewInt(1),
		Subject:      pkix.Name{CommonName: "bmc-1234"},
		DNSNames:     []string{"bmc-1234"},
		NotBefore:    time.Now().Add(-time.Hour),
		NotAfter:     time.Now().Add(time.Hour),
	}
	der, err := x509.CreateCertificate(rand.Reader, about, about, &key.PublicKey, key)
	if err != nil {
		t.Fatal(err)
	}
	web := httptest.NewUnstartedServer(b)
	web.TLS = &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}}
	web.StartTLS()
	t.Cleanup(web.Close)
	file := filepath.Join(t.TempDir(), "bmc.crt")
	if err := os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600); err != nil {
		t.Fatal(err)
	}
	return Config{
		Host:         "host-b",
		Kind:         KindRedfish,
		Address:      strings.TrimPrefix(web.URL, "https://"),
		User:         "fence",
		PasswordFile: passwordFile(t, "x"),
		CAFile:       file,
		Insecure:     true,
	}
}

func TestABusyBMCKeepsItsSessions(t *testing.T) {
	b := &smallBMC{}
	d, _ := Open(b.serve(t))
	defer d.Close()
	for i := range 12 {
		if _, err := d.Power(t.Context()); err != nil && !strings.Contains(err.Error(), "try again") {
			t.Fatalf("login fails after %d \"try again\" responses: %v", i, err)
		}
		b.mu.Lock()
		b.busy = true
		b.mu.Unlock()
	}
}

// The documentation allows ca_file to be the Redfish device's own certificate or its CA's certificate.
func TestTheBMCsOwnCertificateIsEnough(t *testing.T) {
	c := (&smallBMC{}).serve(t)
	c.Insecure = false
	d, _ := Open(c)
	defer d.Close()
	if _, err := d.Power(t.Context()); err != nil {
		t.Error(err)
	}
}

// A port without a transceiver has no temperature reading, and the BMC rates that as critical.
func TestWhatIsNotHotIsNoCriticalTemperature(t *testing.T) {
	board, _ := openBoard((&smallBMC{}).serve(t))
	defer board.Close()
	list, err := board.Sensors(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range list {
		if s.Kind == SensorTemperature && s.Severity >= SeverityCritical {
			t.Errorf("%+v would drain the host for overheating", s)
		}
	}
}

func TestAnotherCertificateThanThePinnedOneIsRefused(t *testing.T) {
	c := (&smallBMC{}).serve(t)
	c.Insecure = false
	for _, file := range []string{(&smallBMC{}).serve(t).CAFile, ""} {
		c.CAFile = file
		d, _ := Open(c)
		defer d.Close()
		if _, err := d.Power(t.Context()); err == nil || !strings.Contains(err.Error(), "is not trusted") {
			t.Errorf("ca_file %q: Power() = %v; want an error about the certificate", file, err)
		}
	}
}
