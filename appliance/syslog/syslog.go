// Package syslog sends messages to the site's syslog server, in the format of RFC 5424 over TLS (RFC 5425).
package syslog

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"bumpless/appliance/pki"
)

const (
	// RetryInterval is the pause before a new connection.
	RetryInterval = 5 * time.Second
	// Timeout bounds a connection attempt and a write. A connection also ends if its data stays unacknowledged so long.
	Timeout = 10 * time.Second
)

// Facility is a facility of RFC 5424, 6.2.1.
type Facility int

// The facilities that Bumpless uses.
const (
	Daemons Facility = 3
	Audit   Facility = 13
)

// severities maps log levels to the severities of RFC 5424, 6.2.1.
var severities = map[slog.Level]int{slog.LevelError: 3, slog.LevelWarn: 4, slog.LevelInfo: 6, slog.LevelDebug: 7}

// Message is one message of a host.
type Message struct {
	Facility Facility
	Level    slog.Level
	Time     time.Time
	Text     string
}

// Client connects one host to a server.
type Client struct {
	server, host string
	config       *tls.Config
}

// NewClient returns a client that authenticates with the host's certificate in dir. It accepts only a server with a log
// receiver's certificate of the site's CA.
func NewClient(server, host, dir string) (*Client, error) {
	own, err := tls.LoadX509KeyPair(dir+"/"+host+".crt", dir+"/"+host+".key")
	if err != nil {
		return nil, fmt.Errorf("syslog: %w", err)
	}
	caPEM, err := os.ReadFile(dir + "/ca.crt")
	if err != nil {
		return nil, fmt.Errorf("syslog: %w", err)
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(caPEM) {
		return nil, fmt.Errorf("syslog: %s/ca.crt holds no certificate", dir)
	}
	return &Client{server, host, &tls.Config{
		MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{own}, RootCAs: roots,
		VerifyConnection: pki.RequireRole(pki.LogReceiverRole),
	}}, nil
}

// Conn is a connection to the server.
type Conn struct {
	conn net.Conn
	host string
}

// Connect calls use with a new connection, and closes the connection afterwards. The context of use ends as soon as the
// connection is lost.
func (c *Client) Connect(ctx context.Context, use func(context.Context, Conn) error) error {
	d := tls.Dialer{NetDialer: &net.Dialer{Timeout: Timeout, Control: limitUnacknowledged}, Config: c.config}
	conn, err := d.DialContext(ctx, "tcp", c.server)
	if err != nil {
		return err
	}
	defer conn.Close()
	ctx, lost := context.WithCancelCause(ctx)
	defer lost(nil)
	go func() {
		_, err := conn.Read(make([]byte, 1)) // a server sends no data
		if err == nil {
			err = io.ErrNoProgress
		}
		lost(fmt.Errorf("the connection has ended: %w", err))
	}()
	return use(ctx, Conn{conn, c.host})
}

func limitUnacknowledged(_, _ string, raw syscall.RawConn) error {
	return raw.Control(func(fd uintptr) {
		// Without the option, the loss of a connection is only noticed later.
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(Timeout.Milliseconds()))
	})
}

// Send writes a message (RFC 5424, section 6), preceded by its length in octets (RFC 5425, 4.3).
func (c Conn) Send(m Message) error {
	text := fmt.Sprintf("<%d>1 %s %s bumpless - - - %s", int(m.Facility)*8+severities[m.Level],
		m.Time.UTC().Format("2006-01-02T15:04:05.000000Z07:00"), c.host, strings.TrimSpace(m.Text))
	if err := c.conn.SetWriteDeadline(time.Now().Add(Timeout)); err != nil {
		return err
	}
	_, err := fmt.Fprintf(c.conn, "%d %s", len(text), text)
	return err
}
