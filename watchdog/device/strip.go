package device

import (
	"bufio"
	"fmt"
	"net"
	"time"
)

// PowerStrip is the test bed's simulated power outlet for this host. It switches off unless it is petted.
// Connecting and disconnecting do not count as pets.
type PowerStrip struct {
	conn    net.Conn
	answers *bufio.Reader
	timeout time.Duration
}

// OpenPowerStrip connects to the outlet's socket. The first Pet arms it.
func OpenPowerStrip(path string, timeout time.Duration) (*PowerStrip, error) {
	c, err := net.DialTimeout("unix", path, time.Second)
	if err != nil {
		return nil, fmt.Errorf("connect to the power strip: %w", err)
	}
	return &PowerStrip{c, bufio.NewReader(c), timeout}, nil
}

// Pet restarts the countdown.
func (p *PowerStrip) Pet() error {
	if err := p.conn.SetDeadline(time.Now().Add(time.Second)); err != nil {
		return fmt.Errorf("pet the power strip: %w", err)
	}
	if _, err := fmt.Fprintf(p.conn, "pet %d\n", p.timeout.Milliseconds()); err != nil {
		return fmt.Errorf("pet the power strip: %w", err)
	}
	line, err := p.answers.ReadString('\n')
	if err != nil {
		return fmt.Errorf("pet the power strip: read its answer: %w", err)
	}
	if line != "ok\n" {
		return fmt.Errorf("pet the power strip: unexpected reply %q", line)
	}
	return nil
}

// Timeout implements Device.
func (p *PowerStrip) Timeout() time.Duration { return p.timeout }

// Close leaves the outlet armed.
func (p *PowerStrip) Close() error { return p.conn.Close() }
