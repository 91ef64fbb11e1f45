package station

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/leodido/go-syslog/v4"
	"github.com/leodido/go-syslog/v4/octetcounting"
	"github.com/leodido/go-syslog/v4/rfc5424"

	"bumpless/appliance/identity/pki"
)

// UtilityCertificate creates a CA in dir that stands for the utility's own CA, and returns a server certificate for
// the IP address. The CA's certificate is dir/ca.crt.
func UtilityCertificate(dir, address string) (tls.Certificate, error) {
	ca, err := pki.Init(dir, "utility")
	if err == nil {
		err = ca.Host("receiver", net.ParseIP(address))
	}
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.LoadX509KeyPair(filepath.Join(dir, "receiver.crt"), filepath.Join(dir, "receiver.key"))
}

// SyslogMessage is a parsed syslog message.
type SyslogMessage struct {
	Facility, Severity int
	Host, ID, Text     string
	// Fields holds the parameters of the structured data.
	Fields map[string]string
}

// SyslogServer is a syslog server that demands TLS and a client certificate, and parses strictly.
type SyslogServer struct {
	listener net.Listener

	mu       sync.Mutex
	conns    []net.Conn
	closed   bool
	messages []SyslogMessage
	invalid  error
}

// ListenSyslog starts a server at ADDRESS:PORT.
func ListenSyslog(address string, certificate tls.Certificate) (*SyslogServer, error) {
	l, err := tls.Listen("tcp", address, &tls.Config{
		Certificates: []tls.Certificate{certificate}, ClientAuth: tls.RequireAnyClientCert,
	})
	if err != nil {
		return nil, err
	}
	s := &SyslogServer{listener: l}
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go s.Receive(conn)
		}
	}()
	return s, nil
}

// Address returns the value for management.syslog.server.
func (s *SyslogServer) Address() string { return s.listener.Addr().String() }

// Receive parses the messages on conn until it closes. It also works on the zero SyslogServer.
func (s *SyslogServer) Receive(conn net.Conn) {
	defer conn.Close()
	s.mu.Lock()
	closed := s.closed
	s.conns = append(s.conns, conn)
	s.mu.Unlock()
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.conns = slices.DeleteFunc(s.conns, func(c net.Conn) bool { return c == conn })
	}()
	if secure, ok := conn.(*tls.Conn); closed || ok && secure.Handshake() != nil {
		return
	}
	octetcounting.NewParser(syslog.WithMaxMessageLength(1<<20), syslog.WithListener(s.add)).Parse(conn)
}

func (s *SyslogServer) add(r *syslog.Result) {
	s.mu.Lock()
	defer s.mu.Unlock()
	m, ok := r.Message.(*rfc5424.SyslogMessage)
	if r.Error != nil || !ok || m.Hostname == nil || m.MsgID == nil || m.StructuredData == nil || m.Message == nil {
		if !s.closed {
			s.invalid = errors.Join(s.invalid, fmt.Errorf("invalid syslog message %+v: %v", r.Message, r.Error))
		}
		return
	}
	s.messages = append(s.messages, SyslogMessage{
		int(*m.Facility), int(*m.Severity), *m.Hostname, *m.MsgID, *m.Message,
		(*m.StructuredData)[strings.ToLower(*m.MsgID)+"@32473"],
	})
}

// Messages returns the messages so far, and an error if one was invalid.
func (s *SyslogServer) Messages() ([]SyslogMessage, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.messages), s.invalid
}

// AlarmChanges returns the changes of alarms that a host has sent, each as "STATE ID SUBJECT".
func (s *SyslogServer) AlarmChanges(host string) (changes []string, err error) {
	messages, err := s.Messages()
	for _, m := range messages {
		if m.ID == "ALARM" && m.Host == host {
			changes = append(changes, m.Fields["state"]+" "+m.Fields["id"]+" "+m.Fields["subject"])
		}
	}
	return changes, err
}

// Close closes the port and all connections.
func (s *SyslogServer) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	for _, conn := range s.conns {
		conn.Close()
	}
	return s.listener.Close()
}
