package metrics

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"bumpless/appliance/api"
	"bumpless/appliance/frontend"
	"bumpless/migrate/listener"
)

// Name is the name of the front end.
const Name = "metrics"

// Program is the front end's process. Its token for the daemon is the client's certificate; see ParseToken.
var Program = frontend.Program(Name, serve)

// Settings are the settings of the front end.
type Settings struct {
	Identity frontend.Identity
	// CAs holds the certificates of the site's authority, in PEM.
	CAs []byte
}

const (
	// requestTimeout bounds reading a request and writing its response. A scrape's default timeout is 10 s.
	requestTimeout = 10 * time.Second
	idleTimeout    = 5 * time.Minute
	// daemonTimeout bounds the daemon's check of a certificate.
	daemonTimeout  = 3 * time.Second
	maxHeaderBytes = 8 << 10
	// maxPerCertificate is the number of connections that the clients with one certificate may have.
	maxPerCertificate = 8
)

func serve(ctx context.Context, env frontend.Env[Settings]) error {
	identity, err := env.Settings.Identity.Certificate()
	if err != nil {
		return fmt.Errorf("load the server certificate: %w", err)
	}
	authorities := x509.NewCertPool()
	if !authorities.AppendCertsFromPEM(env.Settings.CAs) {
		return errors.New("the site's CA file contains no certificate")
	}
	paths := http.NewServeMux()
	paths.Handle("GET /metrics", authorised(env, handler(func() source {
		return source{env.Views.Current(), identity.Leaf.NotAfter}
	})))
	server := &http.Server{
		Handler: paths, ReadTimeout: requestTimeout, WriteTimeout: requestTimeout, IdleTimeout: idleTimeout,
		MaxHeaderBytes: maxHeaderBytes, ConnState: new(connections).track,
		ErrorLog: slog.NewLogLogger(env.Log.Handler(), slog.LevelWarn),
	}
	defer context.AfterFunc(ctx, func() { server.Close() })()
	guard := &listener.Guard{Report: env.Refused}
	return server.Serve(guard.TLS(env.Listeners[0], &tls.Config{
		MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{identity}, NextProtos: []string{"http/1.1"},
		ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: authorities,
	}))
}

func handler(current func() source) http.Handler {
	registry := prometheus.NewRegistry()
	registry.MustRegister(newCollector(current))
	return promhttp.HandlerFor(registry, promhttp.HandlerOpts{})
}

// authorised passes a request to next if the daemon accepts the client's certificate. The daemon is asked at each
// request, so a revocation also applies to an open connection.
func authorised(env frontend.Env[Settings], next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), daemonTimeout)
		defer cancel()
		token := base64.RawURLEncoding.EncodeToString(r.TLS.PeerCertificates[0].Raw)
		_, err := api.Identify.Call(ctx, env.Conn(token, r.RemoteAddr), api.Nothing{})
		if refusal, refused := errors.AsType[*api.Refusal](err); refused {
			http.Error(w, refusal.Text, http.StatusForbidden)
		} else if err != nil {
			http.Error(w, "the host's daemon does not answer, so the state of the site is unknown",
				http.StatusServiceUnavailable)
		} else {
			next.ServeHTTP(w, r)
		}
	})
}

// ParseToken returns the certificate in a token of this front end.
func ParseToken(token string) (*x509.Certificate, error) {
	der, err := base64.RawURLEncoding.DecodeString(token)
	if err != nil {
		return nil, err
	}
	return x509.ParseCertificate(der)
}

// connections limits the connections of each certificate, so that one client cannot use up the process's files. A new
// connection replaces the certificate's oldest connection, which may belong to a client that no longer exists.
type connections struct {
	mu   sync.Mutex
	open map[string][]*tls.Conn // by the certificate's serial number, oldest first
}

func (c *connections) track(conn net.Conn, state http.ConnState) {
	if state != http.StateNew && state != http.StateClosed {
		return
	}
	secured := conn.(*tls.Conn)
	key := secured.ConnectionState().PeerCertificates[0].SerialNumber.String()
	c.mu.Lock()
	defer c.mu.Unlock()
	list := slices.DeleteFunc(c.open[key], func(other *tls.Conn) bool { return other == secured })
	if state == http.StateNew {
		list = append(list, secured)
	}
	if len(list) > maxPerCertificate {
		list[0].NetConn().Close() // closing the TLS connection could wait for the client
		list = list[1:]
	}
	if c.open == nil {
		c.open = map[string][]*tls.Conn{}
	}
	if c.open[key] = list; len(list) == 0 {
		delete(c.open, key)
	}
}
