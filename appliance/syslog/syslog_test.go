package syslog

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/pki"
)

func TestTheLogReachesASyslogServer(t *testing.T) {
	dir := t.TempDir() + "/pki"
	a, err := pki.Init(dir, "north")
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(a.Host("host-a"), a.LogReceiver("logs", net.IPv4(127, 0, 0, 1))); err != nil {
		t.Fatal(err)
	}
	pair, err := tls.LoadX509KeyPair(dir+"/logs.crt", dir+"/logs.key")
	if err != nil {
		t.Fatal(err)
	}
	l, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{
		Certificates: []tls.Certificate{pair},
		ClientAuth:   tls.RequireAnyClientCert,
	})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	c, err := NewClient(l.Addr().String(), "host-a", dir)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	q := NewQueue(c)
	go q.Run(ctx, slog.New(slog.DiscardHandler))
	q.Add(`level=WARN msg="a disk fails"`)

	conn, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(10 * time.Second)); err != nil {
		t.Fatal(err)
	}
	r := bufio.NewReader(conn)
	var size int
	if _, err := fmt.Fscanf(r, "%d ", &size); err != nil {
		t.Fatal(err)
	}
	b := make([]byte, size)
	if _, err := io.ReadFull(r, b); err != nil {
		t.Fatal(err)
	}
	if got := string(b); !strings.HasPrefix(got, "<28>1 2") ||
		!strings.HasSuffix(got, `Z host-a bumpless - - - level=WARN msg="a disk fails"`) {
		t.Errorf("the server got %q", got)
	}
}

func TestFullSyslogQueueDoesNotBlock(t *testing.T) {
	s := &Queue{lines: make(chan Message, 2)}
	for range 5 {
		s.Add("line")
	}
	if n := s.lost.Load(); n != 3 {
		t.Errorf("%d lines are counted as lost; want 3", n)
	}
}

func TestTheTextOfALogLineDoesNotChangeItsLevel(t *testing.T) {
	for line, want := range map[string]slog.Level{
		`time=2026-03-01T14:05:00Z level=ERROR msg=x`:                            slog.LevelError,
		`time=2026-03-01T14:05:00Z level=INFO msg=move reason="a level=ERROR b"`: slog.LevelInfo,
		`level=WARN msg=x`: slog.LevelWarn,
		`panic`:            slog.LevelInfo,
	} {
		if got := lineLevel(line); got != want {
			t.Errorf("lineLevel(%q) = %v; want %v", line, got, want)
		}
	}
}
