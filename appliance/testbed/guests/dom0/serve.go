package main

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"

	"golang.org/x/sys/unix"
)

// maxCommand is the maximum length of a command line in bytes.
const maxCommand = 1 << 20

// serve accepts shell commands on TCP port 9000.
func serve() error {
	l, err := net.Listen("tcp", ":9000")
	if err != nil {
		return err
	}
	fmt.Println("dom0: ready")
	for {
		c, err := l.Accept()
		if err != nil {
			return err
		}
		go func() {
			if err := run(c.(*net.TCPConn)); err != nil {
				fmt.Println("dom0:", err)
			}
		}()
	}
}

// lazyTimers lets the kernel delay the timers of a command, and of what it starts, by 2 ms. Go's
// scheduler sleeps for 20 us at a time, and each timer costs an emulated host much more than that.
const lazyTimers = "echo 2000000 >/proc/self/timerslack_ns; "

// run reads a command from the connection and runs it. The command uses the socket directly, without a buffer in
// between, so that back pressure stops a migration immediately.
func run(c *net.TCPConn) error {
	defer c.Close()
	line, err := readLine(c)
	if err != nil {
		return err
	}
	f, err := c.File()
	if err != nil {
		return err
	}
	defer f.Close()
	if err := unix.SetNonblock(int(f.Fd()), false); err != nil {
		return err
	}
	log, err := os.OpenFile("/var/log/errors", os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	defer log.Close()
	p := exec.Command("/bin/bash", "-c", lazyTimers+line)
	p.Stdin, p.Stdout, p.Stderr = f, f, log
	err = p.Run()
	var status *exec.ExitError
	if errors.As(err, &status) {
		err = nil // a client that needs the exit status prints it in the shell command
	}
	_ = c.CloseWrite() // the other end may be gone
	return err
}

// readLine reads one line without buffering, because the bytes after it are the command's input.
func readLine(r io.Reader) (string, error) {
	var line []byte
	for b := make([]byte, 1); len(line) < maxCommand; line = append(line, b[0]) {
		if _, err := io.ReadFull(r, b); err != nil {
			return "", fmt.Errorf("read a command: %w", err)
		}
		if b[0] == '\n' {
			return string(line), nil
		}
	}
	return "", fmt.Errorf("read a command: it has more than %d bytes", maxCommand)
}

// dial runs a command on another host.
func dial(address, command string) error {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return err
	}
	c := conn.(*net.TCPConn)
	if _, err := io.WriteString(c, command+"\n"); err != nil {
		return err
	}
	go func() {
		_, _ = io.Copy(c, os.Stdin)
		_ = c.CloseWrite() // the command sees the end of its input
	}()
	_, err = io.Copy(os.Stdout, c)
	return err
}
