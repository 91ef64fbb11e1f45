package replace

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"time"
)

// Port of a new machine, by UDP and TCP, as long as it waits.
const Port = 7009

// Place is all that a host has of its site but its key.
type Place struct {
	Machine json.RawMessage `json:"machine"` // name and network ports, in the format of machine.json
	Site    string          `json:"site"`    // the site file
	CA      string          `json:"ca"`      // its certificate, PEM
}

// Own is what a new machine says of itself.
type Own struct {
	MAC     string `json:"mac"` // of the port that was asked
	Version string `json:"version"`
}

// Machine is a new machine that waits for its place.
type Machine interface {
	// Take the place. Returns the request for the host's certificate, PEM.
	Take(Place) (request string, err error)
	// Certify brings that certificate, PEM. Returns what a person has to know.
	Certify(certificate string) (said string, err error)
}

// maxBody bounds a request and an answer in bytes: a site file has up to 256 KiB.
const maxBody = 1 << 20

// exchangeWait bounds each exchange.
const exchangeWait = 30 * time.Second

// Serve a partner that has the code, on all ports, until ctx ends. It answers nobody who is
// farther away than on the same LAN.
func Serve(ctx context.Context, code Code, version string, m Machine) error {
	k, err := code.keys()
	if err != nil {
		return err
	}
	config, err := tlsConfig(k.machine, k.partner)
	if err != nil {
		return err
	}
	udp, err := net.ListenUDP("udp6", &net.UDPAddr{Port: Port})
	if err != nil {
		return err
	}
	defer udp.Close()
	tcp, err := net.Listen("tcp6", fmt.Sprintf("[::]:%d", Port))
	if err != nil {
		return err
	}
	go answer(udp)
	s := &http.Server{Handler: handler(version, m), ReadTimeout: exchangeWait, WriteTimeout: exchangeWait, IdleTimeout: exchangeWait, MaxHeaderBytes: 4096, ErrorLog: silent}
	defer context.AfterFunc(ctx, func() { s.Close() })()
	if err := s.Serve(tls.NewListener(neighbours{tcp, make(chan struct{}, maxConnections)}, config)); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// question and reply are as long as each other, so that nobody is flooded by way of this machine.
var question, reply = []byte("bumpless successor 1?"), []byte("bumpless successor 1!")

func answer(udp *net.UDPConn) {
	b := make([]byte, 64)
	for {
		n, from, err := udp.ReadFromUDP(b)
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err == nil && bytes.Equal(b[:n], question) && from.IP.IsLinkLocalUnicast() {
			_, _ = udp.WriteToUDP(reply, from) // it asks again
		}
	}
}

// maxConnections at one time; a partner needs one.
const maxConnections = 16

// neighbours drops connections from farther away, and those that are too many.
type neighbours struct {
	net.Listener
	room chan struct{}
}

func (l neighbours) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if a, ok := c.RemoteAddr().(*net.TCPAddr); ok && a.IP.IsLinkLocalUnicast() {
			select {
			case l.room <- struct{}{}:
				return neighbour{c, sync.OnceFunc(func() { <-l.room })}, nil
			default:
			}
		}
		c.Close()
	}
}

// neighbour makes room for the next one when it goes.
type neighbour struct {
	net.Conn
	gone func()
}

func (n neighbour) Close() error {
	n.gone()
	return n.Conn.Close()
}

func handler(version string, m Machine) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /port", func(w http.ResponseWriter, r *http.Request) {
		here, _ := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
		own := Own{Version: version}
		if here != nil {
			if port, err := net.InterfaceByName(here.Zone); err == nil {
				own.MAC = port.HardwareAddr.String()
			}
		}
		respond(w, own, nil)
	})
	mux.HandleFunc("POST /place", func(w http.ResponseWriter, r *http.Request) {
		var p Place
		if err := decode(r.Body, &p); err != nil {
			respond(w, nil, err)
			return
		}
		request, err := m.Take(p)
		respond(w, request, err)
	})
	mux.HandleFunc("POST /certificate", func(w http.ResponseWriter, r *http.Request) {
		var certificate string
		if err := decode(r.Body, &certificate); err != nil {
			respond(w, nil, err)
			return
		}
		said, err := m.Certify(certificate)
		respond(w, said, err)
	})
	return mux
}

// decode one value of bounded size, strictly.
func decode(r io.Reader, v any) error {
	b, err := io.ReadAll(io.LimitReader(r, maxBody+1))
	if err != nil {
		return err
	}
	if len(b) > maxBody {
		return fmt.Errorf("more than %d bytes came", maxBody)
	}
	d := json.NewDecoder(bytes.NewReader(b))
	d.DisallowUnknownFields()
	if err := d.Decode(v); err != nil {
		return fmt.Errorf("the other machine's release speaks otherwise: %w", err)
	}
	return nil
}

// respond with a value, or with the text of an error.
func respond(w http.ResponseWriter, v any, err error) {
	if err != nil {
		w.WriteHeader(http.StatusConflict)
		v = err.Error()
	}
	_ = json.NewEncoder(w).Encode(v) // the partner sees that nothing came
}
