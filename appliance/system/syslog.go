package system

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"net"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"bumpless/appliance/pki"
)

// syslogLines is the number of lines that are queued while the server is unreachable. Further lines are dropped, and
// their number is reported later.
const syslogLines = 4096

// The reconnect interval and the send timeout for the syslog server.
const (
	syslogRetryInterval = 5 * time.Second
	syslogTimeout       = 10 * time.Second
)

// syslog forwards log lines to a server as RFC 5424 messages over TLS (RFC 5425).
type syslog struct {
	server, host string
	config       *tls.Config
	queue        chan string
	lost         atomic.Int64
}

// newSyslog returns a client that authenticates with this host's certificate and verifies the server against the site's
// CA.
func newSyslog(server, host, dir string) (*syslog, error) {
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
	return &syslog{
		server: server,
		host:   host,
		queue:  make(chan string, syslogLines),
		config: &tls.Config{
			MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{own}, RootCAs: roots,
			VerifyConnection: pki.RequireRole(pki.LogReceiverRole),
		},
	}, nil
}

// add queues a line. It never blocks, and drops the line if the queue is full.
func (s *syslog) add(line string) {
	select {
	case s.queue <- message(line, s.host, time.Now()):
	default:
		s.lost.Add(1)
	}
}

// run sends the queued lines until ctx ends, and reconnects after errors. It logs one warning per outage.
func (s *syslog) run(ctx context.Context, log *slog.Logger) {
	reported := false
	for ctx.Err() == nil {
		err := s.send(ctx, func() { reported = false })
		if ctx.Err() == nil && !reported {
			reported = true
			log.Warn("cannot send to the syslog server; log lines are queued", "server", s.server, "error", err)
		}
		select {
		case <-time.After(syslogRetryInterval):
		case <-ctx.Done():
		}
	}
}

func (s *syslog) send(ctx context.Context, connected func()) error {
	d := tls.Dialer{NetDialer: &net.Dialer{Timeout: syslogTimeout}, Config: s.config}
	conn, err := d.DialContext(ctx, "tcp", s.server)
	if err != nil {
		return err
	}
	defer conn.Close()
	connected()
	for {
		var text string
		select {
		case text = <-s.queue:
		case <-ctx.Done():
			return ctx.Err()
		}
		if n := s.lost.Swap(0); n > 0 {
			text = frame(message(fmt.Sprintf("level=WARN msg=\"%d lines of the log were not sent\"", n), s.host,
				time.Now())) + frame(text)
		} else {
			text = frame(text)
		}
		if err := conn.SetDeadline(time.Now().Add(syslogTimeout)); err != nil {
			return err
		}
		if _, err := conn.Write([]byte(text)); err != nil {
			s.lost.Add(1)
			return err
		}
	}
}

// frame prefixes a message with its length in octets (RFC 5425, 4.3).
func frame(message string) string { return fmt.Sprintf("%d %s", len(message), message) }

// severities maps log levels to the severities of RFC 5424, 6.2.1.
var severities = map[slog.Level]int{slog.LevelError: 3, slog.LevelWarn: 4, slog.LevelInfo: 6, slog.LevelDebug: 7}

// lineLevel returns the level field of a line in slog's text format, or slog.LevelInfo if it has none.
// The field is the first or follows the time, so the text of the message cannot change the result.
func lineLevel(line string) slog.Level {
	fields := strings.SplitN(line, " ", 3)
	for level := range severities {
		if slices.Contains(fields[:min(2, len(fields))], slog.LevelKey+"="+level.String()) {
			return level
		}
	}
	return slog.LevelInfo
}

// message formats a line as an RFC 5424 message (section 6) with facility 3 (daemons) and the severity of its log
// level.
func message(line, host string, now time.Time) string {
	const facility = 3
	severity := severities[lineLevel(line)]
	return fmt.Sprintf("<%d>1 %s %s bumpless - - - %s",
		facility*8+severity, now.UTC().Format("2006-01-02T15:04:05.000000Z07:00"), host, strings.TrimSpace(line))
}
