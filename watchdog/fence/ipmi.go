package fence

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"bumpless/watchdog/fence/rmcp"
)

const (
	ipmiPort = 623
	// keepAliveInterval is half of the time after which a BMC ends an idle session (IPMI 2.0, 6.12.15).
	keepAliveInterval = 30 * time.Second
	// maxRead is the number of bytes that every BMC can return from its storage in one reply.
	maxRead = 16
)

// IPMI commands (IPMI 2.0, appendix G).
const (
	getChassisStatus = 0x01
	chassisControl   = 0x02
	readFRUData      = 0x11
	reserveSDR       = 0x22
	getSDR           = 0x23
	getSensorReading = 0x2d
	getSystemGUID    = 0x37
)

var chassisStatus = rmcp.Request{NetFn: rmcp.NetFnChassis, Command: getChassisStatus}

// ipmi is a Device that uses IPMI 2.0 over LAN (RMCP+). It keeps its session open, and opens a new session if the BMC
// has dropped it.
type ipmi struct {
	config Config
	host   string
	port   int
	mu     ctxMutex
	// The fields below are guarded by mu.
	session *rmcp.Session // nil while there is none
	opened  time.Time
	missed  int         // consecutive calls without a reply in this session
	idle    *time.Timer // runs keepAlive
	sensors sensorTable
}

func newIPMI(c Config) (*ipmi, error) {
	host, port, err := splitAddress(c.Address, ipmiPort)
	if err != nil {
		return nil, fmt.Errorf("fence of host %s: %w", c.Host, err)
	}
	if len(c.User) > rmcp.MaxUser {
		return nil, fmt.Errorf("fence of host %s: the user name has %d bytes, but IPMI allows at most %d",
			c.Host, len(c.User), rmcp.MaxUser)
	}
	return &ipmi{config: c, host: host, port: port, mu: newCtxMutex()}, nil
}

// splitAddress parses HOST or HOST:PORT. standard is the default port.
func splitAddress(address string, standard int) (string, int, error) {
	host, text, err := net.SplitHostPort(address)
	if err != nil {
		return strings.Trim(address, "[]"), standard, nil
	}
	port, err := strconv.Atoi(text)
	if err != nil || port < 1 || port > 65535 {
		return "", 0, fmt.Errorf("the port in %.100q must be between 1 and 65535", address)
	}
	return host, port, nil
}

func (d *ipmi) Power(ctx context.Context) (Power, error) {
	power := Unknown
	err := d.do(ctx, func(s *rmcp.Session) error {
		status, err := s.Do(ctx, chassisStatus)
		if err != nil {
			return err
		}
		if len(status) < 3 { // IPMI 2.0, 28.2
			return errShortReply
		}
		if power = Off; status[0]&1 != 0 {
			power = On
		}
		power, err = trustedPower(power, time.Since(d.opened))
		return err
	})
	return power, err
}

func (d *ipmi) SwitchOff(ctx context.Context) error { return d.control(ctx, 0) }
func (d *ipmi) SwitchOn(ctx context.Context) error  { return d.control(ctx, 1) }

// control sends Chassis Control (IPMI 2.0, 28.3).
func (d *ipmi) control(ctx context.Context, action byte) error {
	return d.do(ctx, func(s *rmcp.Session) error {
		_, err := s.Do(ctx, rmcp.Request{NetFn: rmcp.NetFnChassis, Command: chassisControl, Data: []byte{action}})
		return err
	})
}

// ipmiMayMiss is how many consecutive calls to the BMC may go unanswered before the IPMI session is considered dead. A
// single miss may be packet loss. Opening a new session delays fencing, because readings of "off" are then distrusted
// for settleTime.
const ipmiMayMiss = 1

// do runs one IPMI command. It retries in a new session if the BMC seems to have dropped the current session.
func (d *ipmi) do(ctx context.Context, command func(*rmcp.Session) error) error {
	if err := d.mu.lock(ctx); err != nil {
		return err
	}
	defer d.mu.unlock()
	kept := d.session != nil
	err := d.open(ctx)
	if err != nil {
		return err
	}
	err = command(d.session)
	if err == nil || errors.Is(err, errSettling) || refused(err) {
		d.missed = 0
		return err
	}
	if d.missed++; kept && d.missed <= ipmiMayMiss {
		return explainIPMI(d.config, err)
	}
	d.drop()
	if !kept || ctx.Err() != nil {
		return explainIPMI(d.config, err)
	}
	if err := d.open(ctx); err != nil {
		return err
	}
	return command(d.session)
}

func (d *ipmi) open(ctx context.Context) error {
	if d.session != nil {
		return nil
	}
	password, err := d.config.password()
	if err != nil {
		return err
	}
	if len(password) > rmcp.MaxPassword {
		return fmt.Errorf("the password in %s has %d bytes, but IPMI allows at most %d",
			d.config.PasswordFile, len(password), rmcp.MaxPassword)
	}
	conn, err := new(net.Dialer).DialContext(ctx, "udp", net.JoinHostPort(d.host, strconv.Itoa(d.port)))
	if err != nil {
		return explainIPMI(d.config, err)
	}
	s, err := rmcp.Login(ctx, conn, d.config.User, password)
	if err != nil {
		return explainIPMI(d.config, err)
	}
	d.session, d.opened = s, time.Now()
	d.idle = time.AfterFunc(keepAliveInterval, func() { d.keepAlive(s) })
	return nil
}

// keepAlive sends a request in session s, unless the session has ended.
func (d *ipmi) keepAlive(s *rmcp.Session) {
	d.mu <- struct{}{}
	defer d.mu.unlock()
	if d.session != s {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), rmcp.Timeout*2)
	defer cancel()
	_, _ = s.Do(ctx, chassisStatus) // the next call notices if the session is dead
	d.idle.Reset(keepAliveInterval)
}

// explainIPMI wraps a session error with its likely cause.
func explainIPMI(c Config, err error) error {
	if errors.Is(err, rmcp.ErrRefused) {
		return fmt.Errorf("BMC %s refuses user %q: check the user name and password, "+
			"and that the account may use IPMI over LAN as operator: %w", c.Address, c.User, err)
	}
	return fmt.Errorf("BMC %s does not answer; it may have lost mains power together with the server: %w",
		c.Address, err)
}

// drop discards the session. It logs out in the background, because the BMC may be unreachable. The returned channel is
// closed after the logout.
func (d *ipmi) drop() <-chan struct{} {
	s, done := d.session, make(chan struct{})
	d.session, d.missed = nil, 0
	d.idle.Stop()
	go func() {
		defer close(done)
		ctx, cancel := context.WithTimeout(context.Background(), rmcp.Timeout)
		defer cancel()
		s.Close(ctx)
	}()
	return done
}

func (d *ipmi) Close() {
	d.mu <- struct{}{}
	defer d.mu.unlock()
	if d.session != nil {
		<-d.drop()
	}
}
