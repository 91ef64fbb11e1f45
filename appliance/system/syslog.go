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
)

// syslogLines wait for a server that is away. What does not fit is counted and told.
const syslogLines = 4096

// Waits of the connection to a syslog server.
const (
	syslogAgain = 5 * time.Second
	syslogSend  = 10 * time.Second
)

// syslog sends the log's lines to a server: RFC 5424 messages over TLS (RFC 5425).
type syslog struct {
	server, host string
	config       *tls.Config
	queue        chan string
	lost         atomic.Int64
}

// newSyslog proves this host by its certificate, and the server by the site's
// authority.
func newSyslog(server, host, pki string) (*syslog, error) {
	own, err := tls.LoadX509KeyPair(pki+"/"+host+".crt", pki+"/"+host+".key")
	if err != nil {
		return nil, fmt.Errorf("syslog: %w", err)
	}
	authority, err := os.ReadFile(pki + "/ca.crt")
	if err != nil {
		return nil, fmt.Errorf("syslog: %w", err)
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(authority) {
		return nil, fmt.Errorf("syslog: %s/ca.crt holds no certificate", pki)
	}
	return &syslog{server: server, host: host, queue: make(chan string, syslogLines),
		config: &tls.Config{MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{own}, RootCAs: roots}}, nil
}

// add a line. It never waits.
func (s *syslog) add(line string) {
	select {
	case s.queue <- message(line, s.host, time.Now()):
	default:
		s.lost.Add(1)
	}
}

// run sends until ctx ends. Trouble is logged once until it is over.
func (s *syslog) run(ctx context.Context, log *slog.Logger) {
	told := false
	for ctx.Err() == nil {
		err := s.send(ctx, func() { told = false })
		if ctx.Err() == nil && !told {
			told = true
			log.Warn("syslog: the server does not take the log; lines wait", "server", s.server, "error", err)
		}
		select {
		case <-time.After(syslogAgain):
		case <-ctx.Done():
		}
	}
}

func (s *syslog) send(ctx context.Context, connected func()) error {
	d := tls.Dialer{NetDialer: &net.Dialer{Timeout: syslogSend}, Config: s.config}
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
			text = frame(message(fmt.Sprintf("level=WARN msg=\"%d lines of the log were not sent\"", n), s.host, time.Now())) + frame(text)
		} else {
			text = frame(text)
		}
		if err := conn.SetDeadline(time.Now().Add(syslogSend)); err != nil {
			return err
		}
		if _, err := conn.Write([]byte(text)); err != nil {
			s.lost.Add(1)
			return err
		}
	}
}

// frame counts the octets of a message (RFC 5425, 4.3).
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

// message of RFC 5424, 6: facility 3 (daemons), the severity of the line's level.
func message(line, host string, now time.Time) string {
	const facility = 3
	severity := severities[lineLevel(line)]
	return fmt.Sprintf("<%d>1 %s %s bumpless - - - %s", facility*8+severity, now.UTC().Format("2006-01-02T15:04:05.000000Z07:00"), host, strings.TrimSpace(line))
}
