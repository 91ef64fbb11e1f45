package testbed

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"syscall"
	"time"
)

// outside holds sockets that listen on the machine itself, outside the test bed's namespaces.
var outside []*os.File

// firstOutsideFD is the file descriptor of the first of these sockets inside the namespaces.
const firstOutsideFD = 3

// EnterWithPorts is like Enter. It also returns count listeners on free ports of the machine's loopback address,
// through which a user's browser can reach the test bed.
func EnterWithPorts(count int) ([]net.Listener, error) {
	return EnterWithListeners(slices.Repeat([]func() (FileListener, error){ListenOnLoopback}, count)...)
}

// FileListener is a *net.TCPListener or a *net.UnixListener.
type FileListener interface {
	net.Listener
	File() (*os.File, error)
}

// ListenOnLoopback listens on a free port of the loopback address.
func ListenOnLoopback() (FileListener, error) {
	return net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
}

// EnterWithListeners is like Enter. It calls the functions outside the namespaces, and returns their listeners inside.
func EnterWithListeners(open ...func() (FileListener, error)) (listeners []net.Listener, err error) {
	if os.Getenv(roleVariable) == "" {
		for _, listen := range open {
			l, err := listen()
			if err != nil {
				return nil, err
			}
			f, err := l.File()
			if err := errors.Join(err, l.Close()); err != nil {
				return nil, err
			}
			outside = append(outside, f)
		}
	}
	Enter()
	for fd := firstOutsideFD; fd < firstOutsideFD+len(open); fd++ {
		syscall.CloseOnExec(fd)
		f := os.NewFile(uintptr(fd), "outside")
		l, err := net.FileListener(f)
		if err := errors.Join(err, f.Close()); err != nil {
			return nil, fmt.Errorf("use a port outside the test bed: %w", err)
		}
		listeners = append(listeners, l)
	}
	return listeners, nil
}

// Forward joins each connection of l to a new TCP connection to address, until l is closed.
func Forward(l net.Listener, address string) {
	for {
		client, err := l.Accept()
		if err != nil {
			return
		}
		go func() {
			defer client.Close()
			server, err := net.DialTimeout("tcp", address, 3*time.Second)
			if err != nil {
				return // the client sees a closed connection, as if the host were off
			}
			defer server.Close()
			go func() {
				_, _ = io.Copy(server, client) // either side may end at any time
				server.Close()
			}()
			_, _ = io.Copy(client, server) // as above
		}()
	}
}
