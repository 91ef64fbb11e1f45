package ied

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"bumpless/appliance/frontend"
	"bumpless/iec61850/mms/server"
	"bumpless/migrate/listener"
)

// ServerName is the name of the front end that serves MMS.
const ServerName = "iec61850"

// Server is the process that serves MMS.
var Server = frontend.Program(ServerName, Serve)

// Settings are the settings of Server.
type Settings struct {
	Device
	// If ClientCA is not empty, the first listener serves TLS with Identity. ClientCA holds certificates and revocation
	// lists in PEM.
	Identity     frontend.Identity
	ClientCA     string
	DrainClients []string
}

// firstViewTimeout is how long clients wait for the first view. Until then the model lacks the guests.
const firstViewTimeout = 2 * time.Second

// service keeps the MMS server's model up to date, and executes its commands.
type service struct {
	env      frontend.Env[Settings]
	server   *server.Server
	refusals listener.Counter

	mu sync.Mutex
	follower
}

// Serve serves MMS until ctx ends.
func Serve(ctx context.Context, env frontend.Env[Settings]) error {
	listeners := slices.Clone(env.Listeners)
	if env.Settings.ClientCA != "" {
		c, err := env.Settings.TLS()
		if err != nil {
			return err
		}
		listeners[0] = tls.NewListener(listeners[0], c)
	}
	first, cancel := context.WithTimeout(ctx, firstViewTimeout)
	env.Views.Next(first, frontend.Snapshot{})
	cancel()
	s := &service{env: env, follower: follower{device: env.Settings.Device, views: env.Views}}
	if err := s.refresh(); err != nil {
		return err
	}
	shown := s.shown
	s.server = server.New(s.model, server.Config{Controller: s, Refused: s.refuse, Log: env.Log})
	defer s.server.Close()
	for _, l := range listeners {
		go s.server.Serve(l)
	}
	for {
		var err error
		if shown, err = s.next(ctx, shown); err != nil {
			return err
		}
	}
}

// refuse enters a refused client into the audit trail.
func (s *service) refuse(from net.Addr, reason error) { s.refusals.Add(from, reason, s.env.Refused) }

// next waits for the snapshot after previous, and returns it once the server answers from it.
func (s *service) next(ctx context.Context, previous frontend.Snapshot) (frontend.Snapshot, error) {
	if _, ok := s.views.Next(ctx, previous); !ok {
		return previous, ctx.Err()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.refresh(); err != nil {
		return previous, err
	}
	s.server.Update(s.model)
	return s.shown, nil
}

// TLS returns the server's TLS configuration, which demands a client certificate (IEC 62351-3).
func (s Settings) TLS() (*tls.Config, error) {
	certificate, err := s.Identity.Certificate()
	if err != nil {
		return nil, err
	}
	authorities, revoked, err := parseClientCA(s.ClientCA)
	if err != nil {
		return nil, fmt.Errorf("cannot use management.iec61850.client_ca_file: %w", err)
	}
	return &tls.Config{
		Certificates: []tls.Certificate{certificate}, MinVersion: tls.VersionTLS12,
		ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: authorities,
		VerifyConnection: func(c tls.ConnectionState) error {
			for _, cert := range slices.Concat(c.VerifiedChains...) {
				if revoked[serial{string(cert.RawIssuer), cert.SerialNumber.String()}] {
					return fmt.Errorf("the certificate of %.64q is revoked", cert.Subject.CommonName)
				}
			}
			return nil
		},
	}, nil
}

// serial identifies a certificate.
type serial struct{ issuer, number string }

// parseClientCA does not check the signatures and dates of revocation lists, because they have the same source as the
// authorities, and can only deny access.
func parseClientCA(text string) (*x509.CertPool, map[serial]bool, error) {
	authorities, revoked := x509.NewCertPool(), map[serial]bool{}
	for block, rest := pem.Decode([]byte(text)); block != nil; block, rest = pem.Decode(rest) {
		switch block.Type {
		case "CERTIFICATE":
			c, err := x509.ParseCertificate(block.Bytes)
			if err != nil {
				return nil, nil, err
			}
			authorities.AddCert(c)
		case "X509 CRL":
			list, err := x509.ParseRevocationList(block.Bytes)
			if err != nil {
				return nil, nil, err
			}
			for _, entry := range list.RevokedCertificateEntries {
				revoked[serial{string(list.RawIssuer), entry.SerialNumber.String()}] = true
			}
		default:
			return nil, nil, fmt.Errorf("it has a %.30q; want only certificates and revocation lists", block.Type)
		}
	}
	if authorities.Equal(x509.NewCertPool()) {
		return nil, nil, errors.New("it has no certificate in PEM")
	}
	return authorities, revoked, nil
}
