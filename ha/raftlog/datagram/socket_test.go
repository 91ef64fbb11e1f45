package datagram

import (
	"errors"
	"net"
	"syscall"
	"testing"
	"time"
)

func TestSocketAnswersItsSender(t *testing.T) {
	conn, err := net.ListenUDP("udp", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	server := NewSocket(conn)
	defer server.Close()
	client, err := dialUDP(server.LocalAddr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	deadline, b := time.Now().Add(time.Minute), make([]byte, 8)
	_, err = client.Write([]byte("ping"))
	if err := errors.Join(err, client.SetDeadline(deadline), server.SetDeadline(deadline)); err != nil || !server.ipv4 {
		t.Fatal(err, server.ipv4)
	}
	n, from, err := server.ReadFrom(b)
	if err != nil || string(b[:n]) != "ping" || from.String() != client.LocalAddr().String() {
		t.Fatalf("ReadFrom() = %q, %v, %v; want ping from %v", b[:n], from, err, client.LocalAddr())
	}
	if _, err := server.WriteTo([]byte("pong"), from); err != nil {
		t.Fatal(err)
	}
	if n, err := client.Read(b); err != nil || string(b[:n]) != "pong" {
		t.Errorf("Read() = %q, %v; want pong", b[:n], err)
	}
	server.Close()
	if _, _, err := server.ReadFrom(b); !errors.Is(err, net.ErrClosed) {
		t.Errorf("ReadFrom() after Close = %v; want %v", err, net.ErrClosed)
	}
	if _, err := client.Write(b); err != nil {
		t.Fatal(err)
	}
	if _, err := client.Read(b); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("Read() from a closed port = %v; want %v", err, syscall.ECONNREFUSED)
	}
}
