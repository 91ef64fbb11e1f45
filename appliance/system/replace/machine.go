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

// Port is the UDP and TCP port on which a new machine listens until it is set up.
const Port = 7009

// Place is the setup data for a new machine: everything that a host needs except its key and certificate.
type Place struct {
	Machine json.RawMessage `json:"machine"` // name and network ports, in the format of machine.json
	Site    string          `json:"site"`    // the site's configuration, YAML
	CA      string          `json:"ca"`      // the site's CA certificate, PEM
}

// PortInfo describes one network port of a new machine, and the version that the machine runs.
type PortInfo struct {
	MAC     string `json:"mac"` // of the port that received the request
	Version string `json:"version"`
}

// Machine is a new machine that is waiting to be set up.
type Machine interface {
	// Take stores the setup data and returns the host's certificate request in PEM.
	Take(Place) (request string, err error)
	// Certify stores the signed PEM certificate and returns a message for the operator.
	Certify(certificate string) (message string, err error)
}

// maxBody is the maximum size of a request or response in bytes. A configuration can have up to 256 KiB.
const maxBody = 1 << 20

// requestTimeout limits each HTTP request.
const requestTimeout = 30 * time.Second

// Serve lets an existing host set up the new machine m, if that host knows the pairing code on m's console. It listens
// on all interfaces until ctx ends, and answers only link-local addresses.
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
	s := &http.Server{
		Handler:        handler(version, m),
		ReadTimeout:    requestTimeout,
		WriteTimeout:   requestTimeout,
		IdleTimeout:    requestTimeout,
		MaxHeaderBytes: 4096,
		ErrorLog:       discardLog,
	}
	defer context.AfterFunc(ctx, func() { s.Close() })()
	if err := s.Serve(tls.NewListener(localListener{tcp, make(chan struct{}, maxConnections)}, config)); !errors.Is(err,
		http.ErrServerClosed) {
		return err
	}
	return nil
}

// question and reply are the UDP packets with which a host finds a new machine on a LAN. They have the same length,
// which prevents amplification attacks.
var question, reply = []byte("bumpless successor 1?"), []byte("bumpless successor 1!")

func answer(udp *net.UDPConn) {
	b := make([]byte, 64)
	for {
		n, from, err := udp.ReadFromUDP(b)
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err == nil && bytes.Equal(b[:n], question) && from.IP.IsLinkLocalUnicast() {
			_, _ = udp.WriteToUDP(reply, from) // the searching host asks again if the reply is lost
		}
	}
}

// maxConnections limits the concurrent connections to a new machine. The host that sets it up needs only one.
const maxConnections = 16

// localListener accepts only connections from link-local addresses, and limits how many are open at once.
type localListener struct {
	net.Listener
	room chan struct{}
}

func (l localListener) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if a, ok := c.RemoteAddr().(*net.TCPAddr); ok && a.IP.IsLinkLocalUnicast() {
			select {
			case l.room <- struct{}{}:
				return limitedConn{c, sync.OnceFunc(func() { <-l.room })}, nil
			default:
			}
		}
		c.Close()
	}
}

// limitedConn frees its slot in a localListener when it is closed.
type limitedConn struct {
	net.Conn
	gone func()
}

func (n limitedConn) Close() error {
	n.gone()
	return n.Conn.Close()
}

func handler(version string, m Machine) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /port", func(w http.ResponseWriter, r *http.Request) {
		here, _ := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
		own := PortInfo{Version: version}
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
		message, err := m.Certify(certificate)
		respond(w, message, err)
	})
	return mux
}

// decode reads one JSON value of at most maxBody bytes into v. It rejects unknown fields.
func decode(r io.Reader, v any) error {
	b, err := io.ReadAll(io.LimitReader(r, maxBody+1))
	if err != nil {
		return err
	}
	if len(b) > maxBody {
		return fmt.Errorf("the message is larger than %d bytes", maxBody)
	}
	d := json.NewDecoder(bytes.NewReader(b))
	d.DisallowUnknownFields()
	if err := d.Decode(v); err != nil {
		return fmt.Errorf("cannot decode the message; the other machine may run an incompatible release: %w", err)
	}
	return nil
}

// respond writes v as JSON. If err is not nil, it writes the error text with status 409 instead.
func respond(w http.ResponseWriter, v any, err error) {
	if err != nil {
		w.WriteHeader(http.StatusConflict)
		v = err.Error()
	}
	_ = json.NewEncoder(w).Encode(v) // if the write fails, the client gets an error too
}
