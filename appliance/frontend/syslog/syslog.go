// Package syslog is the front end that sends alarms, the audit trail and an appliance's system log to a syslog server,
// in the format of RFC 5424 over TLS (RFC 5425).
package syslog

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"bumpless/appliance/api"
	"bumpless/appliance/frontend"
	"bumpless/appliance/frontend/feed"
	"bumpless/appliance/host/clock"
	"bumpless/appliance/identity/pki"
	"bumpless/migrate/link"
)

// Name is the name of the front end.
const Name = "syslog"

// Program is the front end's process. Its only file is the connection of package feed.
var Program = frontend.Program(Name, func(ctx context.Context, env frontend.Env[Settings]) error {
	s := &sender{Env: env, feed: feed.NewClient(env.Files[0])}
	return s.run(ctx, s.dial)
})

// Settings are the settings of the front end.
type Settings struct {
	Site, Host string
	// Server is the server's ADDRESS:PORT. Its certificate must contain ServerName.
	Server, ServerName string
	// CAs holds the trusted certificates, in PEM.
	CAs []byte
	// SiteCA is true if CAs is the site's CA. The server's certificate must then be a log receiver's, and its serial
	// number must not be in Revoked.
	SiteCA  bool
	Revoked []string
	// Identity identifies the host to the server. It gives no access to the site.
	Identity frontend.Identity
}

const (
	retryInterval = 5 * time.Second
	// timeout bounds a connection attempt and a write. A connection also ends if its data stays unacknowledged so long.
	timeout = 10 * time.Second
	// confirmAfter is how long a connection must outlast a message before the message counts as received. The protocol
	// has no acknowledgements, so younger messages are sent again on the next connection.
	confirmAfter = timeout + 2*time.Second
	// aliveInterval is the time between two signs of life.
	aliveInterval = time.Minute
)

type sender struct {
	frontend.Env[Settings]
	feed *feed.Client
}

// run keeps a connection to the server. It returns when ctx ends or the daemon does not answer.
func (s *sender) run(ctx context.Context, dial func(context.Context) (net.Conn, error)) error {
	for {
		from, err := s.feed.Rewind()
		if err != nil {
			return err
		}
		conn, err := dial(ctx)
		if err == nil {
			err = s.send(ctx, conn, from)
			conn.Close()
		}
		s.Report(fmt.Sprintf("cannot send to the syslog server %s; the entries are kept and sent later: %v; %s",
			s.Settings.Server, err, s.identity()))
		if !clock.Pause(ctx, retryInterval) {
			return nil
		}
	}
}

func (s *sender) dial(ctx context.Context) (net.Conn, error) {
	own, err := s.Settings.Identity.Certificate()
	if err != nil {
		return nil, err
	}
	config := &tls.Config{
		MinVersion: tls.VersionTLS12, ServerName: s.Settings.ServerName, RootCAs: x509.NewCertPool(),
		// Present the certificate also to a server that names other CAs. It may know the fingerprint (RFC 5425, 5.1).
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &own, nil },
	}
	config.RootCAs.AppendCertsFromPEM(s.Settings.CAs)
	if s.Settings.SiteCA {
		config.VerifyConnection = s.verifyLogReceiver
	}
	d := tls.Dialer{NetDialer: &net.Dialer{Timeout: timeout, Control: limitUnacknowledged}, Config: config}
	return d.DialContext(ctx, "tcp", s.Settings.Server)
}

func (s *sender) verifyLogReceiver(state tls.ConnectionState) error {
	if err := pki.RequireRole(pki.LogReceiverRole)(state); err != nil {
		return err
	}
	if serial := link.Serial(state.PeerCertificates[0].SerialNumber); slices.Contains(s.Settings.Revoked, serial) {
		return fmt.Errorf("its certificate with the serial number %s is revoked", serial)
	}
	return nil
}

func limitUnacknowledged(_, _ string, raw syscall.RawConn) (err error) {
	controlErr := raw.Control(func(fd uintptr) {
		err = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(timeout.Milliseconds()))
	})
	return errors.Join(controlErr, err)
}

// send sends the entries after the position sent, and then each new entry, until the connection ends.
func (s *sender) send(ctx context.Context, conn net.Conn, sent feed.Position) error {
	ctx, lost := context.WithCancelCause(ctx)
	defer lost(nil)
	go func() {
		_, err := conn.Read(make([]byte, 1))
		if err == nil {
			err = errors.New("the server has sent data, so it is no syslog server")
		} else if errors.Is(err, io.EOF) {
			err = errors.New("the server has closed the connection")
		}
		lost(err)
	}()
	var nextAlive time.Time
	unconfirmed, confirmAt := sent, time.Now().Add(confirmAfter)
	for {
		b, err := s.feed.Read()
		if err != nil || ctx.Err() != nil {
			return errors.Join(err, context.Cause(ctx))
		}
		list := messages(b, time.Now())
		if !time.Now().Before(nextAlive) {
			list, nextAlive = append(list, s.alive(b.End)), time.Now().Add(aliveInterval)
		}
		for _, m := range list {
			if err := conn.SetWriteDeadline(time.Now().Add(timeout)); err != nil {
				return err
			}
			if _, err := conn.Write(m.frame(s.Settings.Site, s.Settings.Host)); err != nil {
				return err
			}
		}
		for _, c := range b.Alarms {
			if c.Alarm.ID == api.AlarmTest && c.State == feed.Raised {
				s.Tested(frontend.Test{Subject: c.Alarm.Subject, State: api.ChannelSent, Detail: s.identity()})
			}
		}
		if time.Now().After(confirmAt) && ctx.Err() == nil {
			if err := s.feed.Confirm(unconfirmed); err != nil {
				return err
			}
			s.Report("")
			unconfirmed, confirmAt = b.End, time.Now().Add(confirmAfter)
		}
	}
}

// identity returns the fingerprint of the host's certificate, by which a server can admit the host.
func (s *sender) identity() string {
	return "the SHA-256 fingerprint of the host's certificate is " + s.Settings.Identity.Fingerprint()
}

func (s *sender) alive(sent feed.Position) message {
	if view := s.Views.Current(); view.Fresh {
		return aliveMessage(&view.Status, sent, time.Now())
	}
	return aliveMessage(nil, sent, time.Now())
}
