package device

import (
	"fmt"
	"net"
	"strings"
	"time"
)

// PowerStrip is the test bed's simulated power outlet for this host. It switches off unless it is petted. It behaves
// like a Linux watchdog with nowayout: it has one user at a time, and opening it and the last close pet it.
type PowerStrip struct {
	opened
	path    string
	timeout time.Duration
}

// NewPowerStrip returns the outlet whose socket is at path, without connecting to it.
func NewPowerStrip(path string) *PowerStrip { return &PowerStrip{path: path} }

// Arm implements Device.
func (p *PowerStrip) Arm(timeout time.Duration, _ bool) (_ time.Duration, err error) {
	if p.timeout = timeout; p.file != nil {
		return timeout, p.Pet()
	}
	c, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: p.path, Net: "unix"})
	if err == nil {
		defer c.Close()
		p.file, err = c.File()
	}
	if err != nil {
		return 0, fmt.Errorf("connect to the power strip: %w", err)
	}
	if err := p.Pet(); err != nil {
		_ = p.file.Close() // the next call connects again
		p.file = nil
		return 0, err
	}
	return timeout, nil
}

// Pet implements Device.
func (p *PowerStrip) Pet() error {
	if err := p.file.SetDeadline(time.Now().Add(p.timeout / 2)); err != nil {
		return fmt.Errorf("pet the power strip: %w", err)
	}
	if _, err := fmt.Fprintf(p.file, "pet %d\n", p.timeout.Milliseconds()); err != nil {
		return fmt.Errorf("pet the power strip: %w", err)
	}
	answer := make([]byte, 256) // large enough to also consume late replies to earlier pets
	n, err := p.file.Read(answer)
	if err != nil {
		return fmt.Errorf("pet the power strip: read its answer: %w", err)
	}
	if !strings.HasSuffix(string(answer[:n]), "ok\n") {
		return fmt.Errorf("pet the power strip: unexpected reply %q", answer[:n])
	}
	return nil
}

// Release implements Device.
func (p *PowerStrip) Release() error {
	if p.file == nil {
		return nil
	}
	_, err := p.Arm(ShutdownTimeout, true)
	return err
}
