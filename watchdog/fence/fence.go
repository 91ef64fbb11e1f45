// Package fence switches a host's power remotely, and reads its power state.
//
// A host that is off runs no guests. So a reading of "off" allows failover at once, without the failover delay.
// A reading counts as proof only under four conditions:
//
//   - The reading started after the proof was requested. An "OK" from the BMC (baseboard management controller) to
//     a power-off command is not proof. Some BMCs reply before the power is off, or do nothing.
//   - The device belongs to the host. With a wrong address, the reading would describe another machine. See Identity.
//   - The reply is authentic. Redfish uses TLS. For IPMI, see package rmcp.
//   - The BMC has been up for a while. A BMC that is starting reports "off" for a running host. See settleTime.
//
// A device that does not respond proves nothing. A BMC loses mains power together with its server. In that case the
// failover delay applies.
//
// The drivers parse replies from the network, so the daemon runs them in another process. See Remote.
package fence

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"syscall"
	"time"
)

// Power is a host's power state, as its fence device reports it.
type Power string

// Power states. Everything that is not certainly off counts as on.
const (
	On      Power = "on"
	Off     Power = "off"
	Unknown Power = "unknown"
)

// Device switches one host's power. Calls are serialized, and return when ctx is done.
type Device interface {
	// Power reads the current state. It returns Unknown only together with an error.
	Power(ctx context.Context) (Power, error)
	// SwitchOff cuts the power at once, without shutting down the operating system. A nil error does not prove that
	// the power is off.
	SwitchOff(ctx context.Context) error
	SwitchOn(ctx context.Context) error
	// Identity returns what the device knows about the hardware whose power it switches.
	Identity(ctx context.Context) (Identity, error)
	// Close ends the session with the device, if there is one.
	Close()
}

// Kinds of devices.
const (
	KindIPMI    = "ipmi"    // IPMI 2.0 over LAN (RMCP+, "lanplus")
	KindRedfish = "redfish" // DMTF Redfish over HTTPS
	KindExec    = "exec"    // a program that the operator supplies, for power strips and relays
)

// Config describes one host's fence device.
type Config struct {
	Host string // the host whose power the device switches
	Kind string
	// Address is the BMC's IP address or name, with an optional port.
	Address string
	User    string
	// PasswordFile is read each time a session is opened. Trailing newlines are ignored.
	PasswordFile string
	// CAFile holds the Redfish service's certificate or its CA's certificate, in PEM. If it is empty, the system's
	// CAs are used. Insecure disables certificate verification.
	CAFile   string
	Insecure bool
	// Program is the path of the executable for KindExec.
	Program string

	files *driver // supplies the files in a driver process; nil means the file system
}

// Open returns the device that c describes. It does not connect yet. The driver runs in this process, so the daemon
// uses OpenRemote instead.
func Open(c Config) (Device, error) {
	switch c.Kind {
	case KindIPMI:
		return newIPMI(c)
	case KindRedfish:
		return newRedfish(c)
	case KindExec:
		return program{c}, nil
	}
	return nil, fmt.Errorf("fence of host %s: unknown device kind %q", c.Host, c.Kind)
}

// maxFile is the size limit of a file that a Config names, in bytes. A bundle of all public CAs has about 220 KiB.
const maxFile = 512 << 10

// readFile returns the content of a file that c names.
func (c Config) readFile(path string) ([]byte, error) {
	if c.files != nil {
		return c.files.readFile(path)
	}
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0) // opening a FIFO would block
	if err != nil {
		return nil, err
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, maxFile+1))
	if len(b) > maxFile {
		return nil, fmt.Errorf("%s has more than %d bytes", path, maxFile)
	}
	return b, err
}

// readFiles returns all files that c names, by path.
func (c Config) readFiles() map[string]file {
	files := map[string]file{}
	for _, path := range []string{c.PasswordFile, c.CAFile} {
		if path == "" {
			continue
		}
		content, err := c.readFile(path)
		if files[path] = (file{Content: content}); err != nil {
			files[path] = file{Error: err.Error()}
		}
	}
	return files
}

// maxPassword is the size limit of a password file in bytes. No device accepts a password this long.
const maxPassword = 1024

func (c Config) password() (string, error) {
	b, err := c.readFile(c.PasswordFile)
	if err != nil {
		return "", fmt.Errorf("read the password: %w", err)
	}
	if len(b) > maxPassword {
		return "", fmt.Errorf("read the password: %s has %d bytes, at most %d", c.PasswordFile, len(b), maxPassword)
	}
	return strings.TrimRight(string(b), "\r\n"), nil
}

// settleTime is how long a reading of "off" is distrusted after a session is opened. A new session may mean that the
// BMC has restarted, and a BMC that is starting may report "off" for a running host.
const settleTime = 10 * time.Second

// errSettling is returned with Unknown if the device reads "off" within settleTime.
var errSettling = fmt.Errorf("the device reads \"off\", but its session is younger than %v, "+
	"and a BMC that has just started may report \"off\" for a running host", settleTime)

// trustedPower returns p, or Unknown and errSettling if p is Off and the session is younger than settleTime.
func trustedPower(p Power, session time.Duration) (Power, error) {
	if p == Off && session < settleTime {
		return Unknown, errSettling
	}
	return p, nil
}

// switchOffTimeout limits a power-off command. A command that arrived later could hit a host that has recovered.
const switchOffTimeout = 2 * time.Second

// pollInterval is the time between two readings while waiting for the power state to change.
const pollInterval = 200 * time.Millisecond

// TurnOff switches off a host that reads "on", and polls until the host is off or ctx is done. was is On if the
// power-off command was sent. Only then should the caller switch the host on again later.
//
// TurnOff calls recheck right before it sends the command, and aborts if recheck returns an error. It polls even if the
// device rejects the command, because some devices refuse to switch off a host that has just gone off.
func TurnOff(ctx context.Context, d Device, recheck func() error) (was Power, err error) {
	if was, err = d.Power(ctx); was != On {
		return was, err
	}
	if err := recheck(); err != nil {
		return Unknown, err
	}
	offCtx, cancel := context.WithTimeout(ctx, switchOffTimeout)
	defer cancel()
	switchErr := d.SwitchOff(offCtx)
	if err = await(ctx, d, Off); err != nil {
		return was, errors.Join(err, switchErr)
	}
	return was, nil
}

// TurnOn switches the host on and reads the state until it is on, or ctx ends.
func TurnOn(ctx context.Context, d Device) error {
	if p, _ := d.Power(ctx); p == On {
		return nil
	}
	switchErr := d.SwitchOn(ctx)
	if err := await(ctx, d, On); err != nil {
		return errors.Join(err, switchErr)
	}
	return nil
}

func await(ctx context.Context, d Device, want Power) error {
	for {
		p, err := d.Power(ctx)
		if p == want {
			return nil
		}
		select {
		case <-ctx.Done():
			return errors.Join(fmt.Errorf("requested power %s, but the device reads %s", want, p), err)
		case <-time.After(pollInterval):
		}
	}
}
