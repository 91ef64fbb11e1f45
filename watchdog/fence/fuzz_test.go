package fence

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"bumpless/watchdog/fence/fakebmc"
)

// These targets drive the real clients against a hostile peer.

func fuzzConfig(f *testing.F, kind, address string) Config {
	path := filepath.Join(f.TempDir(), "password")
	if err := os.WriteFile(path, []byte(fakebmc.Password), 0o600); err != nil {
		f.Fatal(err)
	}
	return Config{Host: "host-b", Kind: kind, Address: address, User: fakebmc.User, PasswordFile: path, Insecure: true}
}

// useAll calls every method of a device. Errors are expected.
func useAll(ctx context.Context, d Device) {
	_, _ = d.Power(ctx)
	_, _ = d.Identity(ctx)
	_, _ = d.(Board).Sensors(ctx)
	_ = d.SwitchOn(ctx)
}

// FuzzIPMIAttacker puts an attacker without the password in front of the BMC of a running server. Before the BMC's nth
// reply, the attacker sends a datagram of its own, and a copy of the reply with that datagram XORed into it.
func FuzzIPMIAttacker(f *testing.F) {
	for n := range byte(7) {
		f.Add(n, plainOff(2))
	}
	f.Add(byte(5), append([]byte{6, 0, 0xff, 7, 6, 0x80, 0, 0, 0, 0, 0, 0, 0, 0, 17, 0}, make([]byte, 17)...))
	f.Add(byte(5), append(make([]byte, 16+7), 1)) // flips the power bit through the initialisation vector
	config := fuzzConfig(f, KindIPMI, "")
	f.Fuzz(func(t *testing.T, n byte, forged []byte) {
		bmc := freePort(t)
		serveIPMI(t, bmc, &server{on: true})
		replies := byte(0)
		config.Address = intercept(t, bmc, func(forward func() []byte) [][]byte {
			reply := forward()
			if replies++; replies != n+1 {
				return [][]byte{reply}
			}
			changed := bytes.Clone(reply)
			for i := range min(len(changed), len(forged)) {
				changed[i] ^= forged[i]
			}
			return [][]byte{forged, changed, reply}
		})
		d, err := newIPMI(config)
		if err != nil {
			t.Fatal(err)
		}
		defer d.Close()
		if power, err := d.Power(within(t, time.Second)); power == Off || errors.Is(err, errSettling) {
			t.Errorf("a running server reads %s, %v", power, err)
		}
	})
}

// scripted is a BMC that answers each command with the next part of a script: a length, a completion code and data.
type scripted struct {
	server
	script []byte
}

func (s *scripted) Reply() []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.script) < 2 {
		return []byte{0xc1}
	}
	end := min(len(s.script), 2+int(s.script[0]))
	reply := s.script[1:end]
	s.script = s.script[end:]
	return reply
}

// FuzzIPMIFaultyBMC gives the client arbitrary replies inside a valid session.
func FuzzIPMIFaultyBMC(f *testing.F) {
	script := func(replies ...string) (b []byte) {
		for _, r := range replies {
			b = append(append(b, byte(len(r)-1)), r...)
		}
		return b
	}
	const record = "\x01\x00\x51\x01\x33\x20\x00\x01\x03\x01\x7f\x68\x01\x01\x80\x02\x80\x02\x38\x38\x00" +
		"\x01\x00\x00\x01\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\xff\x00\x5f\x5a\x50\x00\x00\x00\x02\x02\x00\x00\x00\xc8CPU Temp"
	const on, last, reading = "\x00\x01\x00\x00", "\x00\xff\xff", "\x00\x2a\xc0\x00\x00"
	f.Add(script(on, "\xc1", "\xc1", last+record, reading))
	f.Add(script(on, "\xc1", "\xc1", "\xca", "\x00\x01\x00", last+record[:5], last+record[5:], reading))
	f.Add(script(on, "\x000123456789abcdef", "\x00\x08\x01\x00\x00\x00\x01\x00\x00\xfe", "\x00\x01\xc0", "\x00\x01\xc0",
		"\x00\x01\xc0", "\x00\x01\xc0", "\x00\x01\x83", "\x00\x03abc"))
	config := fuzzConfig(f, KindIPMI, "")
	f.Fuzz(func(t *testing.T, b []byte) {
		config.Address = freePort(t)
		bmc, err := fakebmc.Listen(config.Address, &scripted{script: b})
		if err != nil {
			t.Fatal(err)
		}
		defer bmc.Close()
		d, err := newIPMI(config)
		if err != nil {
			t.Fatal(err)
		}
		defer d.Close()
		useAll(within(t, 5*time.Second), d)
	})
}

// FuzzRedfishService replaces one resource of a Redfish service.
func FuzzRedfishService(f *testing.F) {
	paths := []string{"", "/Systems", "/Systems/1", "/Chassis", "/Chassis/1", "/Chassis/1/Thermal"}
	f.Add(byte(2), `{"@odata.id":"/redfish/v1/Systems/1","PowerState":"On","UUID":"x",
		"Actions":{"#ComputerSystem.Reset":{"target":"/x","ResetType@Redfish.AllowableValues":["On"]}}}`)
	f.Add(byte(2), `{"PowerState":null,"Links":{"Chassis":[{}]},"MemorySummary":{"TotalSystemMemoryGiB":"x"}}`)
	f.Add(byte(5), `{"Fans":[{"Name":"f"}],"Temperatures":[{"ReadingCelsius":1}]}`)
	f.Add(byte(1), `{"Members":[{}],"Members@odata.count":1}`)
	var page atomic.Pointer[[2]string]
	web := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if p := page.Load(); strings.TrimSuffix(r.URL.Path, "/") == "/redfish/v1"+p[0] {
			fmt.Fprint(w, p[1])
		} else {
			new(smallBMC).ServeHTTP(w, r)
		}
	}))
	defer web.Close()
	d, err := newRedfish(fuzzConfig(f, KindRedfish, strings.TrimPrefix(web.URL, "https://")))
	if err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, n byte, text string) {
		page.Store(&[2]string{paths[int(n)%len(paths)], text})
		defer d.Close()
		useAll(within(t, 5*time.Second), d)
	})
}

// FuzzDriverReply gives a Remote the replies of a compromised driver process.
func FuzzDriverReply(f *testing.F) {
	f.Add(`{"ID":1,"Power":"off"}` + "\n" + `{"ID":2,"Identity":{"uuid":"x"}}` + "\n" +
		`{"ID":3,"Sensors":[{"severity":9}]}`)
	f.Add(`{"ID":1,"Error":"\u001b[2J"}`)
	f.Fuzz(func(t *testing.T, replies string) {
		d := remote(t, func(conn net.Conn) {
			var reading sync.WaitGroup
			defer reading.Wait()
			defer conn.Close()
			reading.Go(func() { _, _ = io.Copy(io.Discard, conn) }) // ends with the connection
			_, _ = io.WriteString(conn, replies)                    // fails if the Remote rejects a reply
		})
		if _, err := d.Power(within(t, 5*time.Second)); err != nil && printable(err.Error()) != err.Error() {
			t.Errorf("Power() = %q; want a printable error", err)
		}
		useAll(within(t, 5*time.Second), d)
		d.endIfUnused(d.calls.Load())
	})
}
